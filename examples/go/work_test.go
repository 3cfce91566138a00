package main

import (
	"fmt"
	"path/filepath"
	"testing"
)

func startKeeping(t *testing.T) *program {
	p := startScript(t)
	p.ask(`{"op":"keep","keep":true}`, `{}`)
	return p
}

// failures lists failed runs of one command.
func failures(index, timeMs int, command string, ids ...string) (list string) {
	for _, id := range ids {
		list += fmt.Sprintf(`,{"id":%q,"command":%q,"index":%d,"time_ms":%d,"error":"failed"}`, id, command, index, timeMs)
	}
	return `"failures":[` + list[1:] + `]`
}

func TestLargeStateIsRebuiltOnceAndTheCommandOfTheEntryIsApplied(t *testing.T) {
	first, again := startKeeping(t), startKeeping(t)
	for _, p := range []*program{first, again} {
		p.at(10, "grow 300; timers 2 after 0 x, fail", `{"results":[""],"wake_at_ms":10}`)
	}
	first.at(11, "after 9 x", `{"error":"failed","entry":2,"work":"1-0"}`)
	again.ask(`{"op":"failing","index":2,"work":"1-0"}`, `{}`)
	again.at(11, "after 9 x", `{"results":["2-0"],"wake_at_ms":20,"failed":2,`+failures(2, 11, "after 0 x; fail", "1-1")+`}`)
}

func TestFailedWorkIsSavedListedRetriedDroppedAndCancelled(t *testing.T) {
	p, file, id := startKeeping(t), filepath.Join(t.TempDir(), "state"), "1-3-9f3a51c2"
	p.at(10, "timers 3 fail; effect m bug 0; clear", `{"results":[""],"wake_at_ms":10,"effects":1}`)
	p.at(10, "{}", `{"results":[],"effects":1,"failed":3,`+failures(2, 10, "fail", "1-0", "1-1", "1-2")+`}`)
	outcome := `{"id":"` + id + `","effect":"m","index":3,"time_ms":10,`
	p.at(10, `{"effect":"`+id+`","result":"sent"}`,
		`{"results":[],"failed":4,"failures":[`+outcome+`"error":"runtime error: index out of range [-1]"}]}`)
	p.at(10, `{"failed":"`+id+`","reason":"a bug"}`, `{"results":[],"failed":4}`)
	p.ask(fmt.Sprintf(`{"op":"snapshot","file":%q}`, file), `{"file":true}`)
	p = startKeeping(t)
	p.index = 9
	p.ask(fmt.Sprintf(`{"op":"restore","file":%q}`, file), `{"failed":4}`)
	p.at(20, `{"retry":"1-0"}`, `{"results":[],"failed":4,`+failures(10, 20, "fail", "1-0")+`}`)
	p.at(20, `{"drop":"1-1"}`, `{"results":[],"failed":3}`)
	p.at(20, "cancel 1-2; cancel 1-3", `{"results":[""],"failed":2}`)
	p.ask(`{"op":"timers","failed":9}`, `{"result":{"waiting_count":0,"failed_count":2,"waiting":[],"failed":[`+
		outcome+`"attempts":1,"error":"a bug"},{"id":"1-0","command":"fail","index":10,"time_ms":20,"attempts":2}]}}`)
}

func TestEntryEndsItsTimersAtTheTenthFailure(t *testing.T) {
	p, ids := startKeeping(t), []string{}
	for i := 0; i < 10; i++ {
		ids = append(ids, fmt.Sprint("1-", i))
	}
	p.at(10, "timers 11 fail", `{"results":[""],"wake_at_ms":10}`)
	p.at(10, "{}", `{"results":[],"wake_at_ms":10,"failed":10,`+failures(2, 10, "fail", ids...)+`}`)
}

func TestWaitingTimerIsListedAndATrialSeesItsRefusal(t *testing.T) {
	p := startKeeping(t)
	p.at(10, "after 1 x; after 2 refuse", `{"results":["1-0 1-1"],"wake_at_ms":11}`)
	p.ask(`{"op":"timers","waiting":5,"skip":1}`,
		`{"result":{"waiting_count":2,"failed_count":0,"waiting":[{"id":"1-1","at_ms":12,"command":"refuse"}],"failed":[]}}`)
	p.at(10, `{"fire":"1-1"}`,
		`{"results":[],"wake_at_ms":11,"refusals":[{"id":"1-1","command":"refuse","index":2,"time_ms":10,"error":"no: refused"}]}`)
}
