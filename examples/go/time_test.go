package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"counter/outrigger"
)

// script runs commands such as "after 5 note a; effect b". The result is its log.
type script struct {
	Log   []string
	Large []int
	Any   any
}

func (s *script) Apply(command []byte, entry *outrigger.Entry) (any, error) {
	for _, statement := range strings.Split(string(command), "; ") {
		verb, rest, _ := strings.Cut(statement, " ")
		first, last, _ := strings.Cut(rest, " ")
		number, _ := strconv.Atoi(first)
		last = strings.ReplaceAll(last, ",", ";") // So that a timer can have several statements.
		switch verb {
		case "after":
			s.Log = append(s.Log, entry.After(time.Duration(number)*time.Millisecond, []byte(last)))
		case "again":
			entry.After(time.Duration(number)*time.Millisecond, command)
		case "timers":
			for i := 0; i < number; i++ {
				entry.After(-time.Hour, []byte(last))
			}
		case "bytes":
			entry.After(time.Second, []byte{255})
		case "cancel":
			entry.Cancel(rest)
		case "effect":
			s.Log = append(s.Log, entry.Effect(first, last))
		case "effects":
			for i := 0; i < number; i++ {
				entry.Effect("many", "")
			}
		case "note":
			s.Log = append(s.Log, rest)
		case "time":
			s.Log = append(s.Log, fmt.Sprint(entry.TimeMs))
		case "count":
			return len(s.Log), nil
		case "clear":
			s.Log = nil
		case "grow":
			s.Large = make([]int, number)
		case "stranger":
			s.Any = stranger{}
		case "refuse":
			return nil, fmt.Errorf("no: %w", outrigger.Refused("refused"))
		case "fail":
			return nil, errors.New("failed")
		case "panic":
			panic("broken")
		case "bug":
			s.Large[-1-number]++
		case "disk":
			panic(os.WriteFile("/dev/full", command, 0o600))
		}
	}
	return strings.Join(s.Log, " "), nil
}

func (s *script) Query([]byte) (any, error) { panic("QueryWithTime comes first") }

func (s *script) QueryWithTime(_ []byte, timeMs int64) (any, error) {
	return fmt.Sprint(timeMs, s.Log), nil
}

func (s *script) Perform(effect outrigger.Effect) (any, error) {
	switch effect.Name {
	case "nothing":
		return nil, nil
	case "huge":
		return strings.Repeat("x", 17<<20), nil
	case "describe":
		return []any{effect.ID, effect.TimeMs, effect.Attempt, effect.Data}, nil
	}
	return s.Apply([]byte(effect.Name), nil)
}

func (s *script) Performed(effect outrigger.Effect, entry *outrigger.Entry) error {
	var command string
	err := effect.Decode(&command)
	if err == nil {
		s.Log = append(s.Log, fmt.Sprint(effect.Name, "=", effect.Result, "/", effect.Err))
		_, err = s.Apply([]byte(command), entry)
	}
	return err
}

// callback is a machine without a state.
type callback struct{ dice }

var onApply func(entry *outrigger.Entry)

func (*callback) Apply(_ []byte, entry *outrigger.Entry) (any, error) {
	onApply(entry)
	return "", nil
}

type performer struct{ callback }

func (*performer) Perform(outrigger.Effect) (any, error) { return nil, nil }

type misspelt struct{ performer }

func (*misspelt) Performed(*outrigger.Effect) {}

func startScript(t *testing.T) *program {
	p := start(t, "script")
	p.ask(`{"op":"hello","cluster":"9f3a51c2ffffffff"}`, greeting)
	return p
}

// at applies a command, or an event in braces, and checks the answer. The first index is 1.
func (p *program) at(timeMs int64, content, expected string) {
	p.t.Helper()
	field := fmt.Sprintf(`"command":%q`, content)
	if strings.HasPrefix(content, "{") {
		field = `"event":` + content
	}
	p.index++
	p.ask(fmt.Sprintf(`{"op":"apply","entries":[{"index":%d,"time_ms":%d,%s}]}`, p.index, timeMs, field), expected)
}

func (p *program) expectSnapshot(file, expected string) {
	p.t.Helper()
	p.ask(fmt.Sprintf(`{"op":"snapshot","file":%q}`, file), `{"file":true}`)
	if saved, _ := os.ReadFile(file); string(saved) != expected {
		p.t.Errorf("snapshot: %s", saved)
	}
}

func simulate(machine outrigger.Machine) *outrigger.Simulation {
	simulation := outrigger.NewSimulation(machine)
	simulation.TimeMs = 1000
	return simulation
}

func expectRefusal(t *testing.T, simulation *outrigger.Simulation, command, reason string) {
	t.Helper()
	if _, err := simulation.Submit([]byte(command)); err != outrigger.Refused(reason) {
		t.Errorf("%s: %v; expected %q", command, err, reason)
	}
}

func expectPanic(t *testing.T, text string, call func()) {
	t.Helper()
	defer func() {
		if reason := fmt.Sprint(recover()); !strings.Contains(reason, text) {
			t.Errorf("%s; expected %q", reason, text)
		}
	}()
	call()
}

// ---- Timers ----

func TestTimersAndEffectsOfAnEntryShareOneCounter(t *testing.T) {
	p := startScript(t)
	p.at(10, "after 5 effect b; effect a; after 5 after 9", `{"results":["1-0 1-1-9f3a51c2 1-2"],"wake_at_ms":15,"effects":1}`)
	p.at(14, "clear", `{"results":[""],"wake_at_ms":15,"effects":1}`)
	p.at(15, "after 20", `{"results":["3-0-9f3a51c2 3-1 3-2"],"wake_at_ms":24,"effects":2}`)
	p.ask(`{"op":"query","query":"","time_ms":77}`, `{"result":"77 [3-0-9f3a51c2 3-1 3-2]"}`)
}

func TestTimerHasTheIndexAndTimeOfItsEntryAndItsOwnRandomNumbers(t *testing.T) {
	simulation, seen, numbers := simulate(&callback{}), "", map[int64]bool{}
	onApply = func(entry *outrigger.Entry) {
		described, _ := json.Marshal(entry)
		seen += string(described) + entry.Timer() + "\n"
		numbers[entry.Random().Int63()] = true
		entry.After(0, nil)
	}
	for range [3]int{} {
		simulation.Submit(nil)
		simulation.TimeMs++
	}
	last := `{"Index":3,"time_ms":1002,"Session":""}`
	if !strings.HasSuffix(seen, last+"2-0\n"+last+"2-1\n"+last+"\n") || len(numbers) != 6 {
		t.Error(seen, numbers)
	}
}

func TestTimersFireByTimeAndPositionUnlessTheyAreCancelled(t *testing.T) {
	type timer struct {
		ms int64
		id string
	}
	var fired, expected []timer
	onApply = func(entry *outrigger.Entry) {
		if entry.Timer() != "" {
			fired = append(fired, timer{entry.TimeMs - 1000, entry.Timer()})
			return
		}
		for i := 0; i < 30; i++ {
			ms := 1 + entry.Random().Int63n(50)
			expected = append(expected, timer{ms, entry.After(time.Duration(ms)*time.Millisecond, nil)})
			if place := entry.Random().Intn(len(expected)); i%3 == 0 {
				entry.Cancel(expected[place].id)
				expected = append(expected[:place], expected[place+1:]...)
			}
		}
		for _, unknown := range []string{"0-0", "", expected[0].id + "-effect"} {
			entry.Cancel(unknown)
		}
	}
	simulation := simulate(&callback{})
	for i := 0; i < 12; i++ {
		if simulation.Submit(nil); i == 5 {
			simulation.Restart()
		}
	}
	simulation.Advance(time.Second)
	sort.SliceStable(expected, func(i, j int) bool { return expected[i].ms < expected[j].ms })
	if fmt.Sprint(fired) != fmt.Sprint(expected) {
		t.Errorf("%v\n%v", fired, expected)
	}
}

func TestTimerCanCancelAnotherOneThatIsDue(t *testing.T) {
	p := startScript(t)
	p.at(0, "after 1 cancel 1-1; after 1 note a; clear", `{"results":[""],"wake_at_ms":1}`)
	p.at(1, "", `{"results":[""]}`)
}

func TestEntryFiresAtMost1000TimersAndNoneThatItHasSet(t *testing.T) {
	p := startScript(t)
	p.at(10, "timers 1001 note a", `{"results":[""],"wake_at_ms":10}`)
	p.at(10, "count", `{"results":["1000"],"wake_at_ms":10}`)
	p.at(10, "note a; again 0; count", `{"results":["1002"],"wake_at_ms":10}`)
	p.at(10, "count", `{"results":["1003"],"wake_at_ms":10}`)
}

func TestTimersFollowAClockThatIsSetBackOrJumpsAhead(t *testing.T) {
	p := startScript(t)
	p.at(100, "after 20 note a; after 10 note b; after 900 note c; clear", `{"results":[""],"wake_at_ms":110}`)
	p.at(0, `{"back_ms":150}`, `{"results":[],"wake_at_ms":850}`)
	p.at(1<<50, "", `{"results":["a b c"]}`)
}

func TestRefusedOrUndoneCommandLeavesNoTimerCancellationOrEffect(t *testing.T) {
	p := startScript(t)
	p.at(0, "after 9", `{"results":["1-0"],"wake_at_ms":9}`)
	for end, reason := range map[string]string{"fail": "failed", "stranger": strangerReason} {
		p.at(0, "after 1; cancel 1-0; effect a; "+end, `{"results":[{"refused":"`+reason+`"}],"wake_at_ms":9}`)
	}
}

func TestBadArgumentsAreClearErrors(t *testing.T) {
	var old *outrigger.Entry
	onApply = func(entry *outrigger.Entry) { old = entry }
	simulate(&performer{}).Submit(nil)
	deep := json.RawMessage(strings.Repeat("[", 101) + strings.Repeat("]", 101))
	for text, call := range map[string]func(*outrigger.Entry){
		"timer has 65537 bytes":  func(e *outrigger.Entry) { e.After(0, make([]byte, 65537)) },
		"name of an effect":      func(e *outrigger.Entry) { e.Effect("", nil) },
		"1 to 100 characters":    func(e *outrigger.Entry) { e.Effect(strings.Repeat("a", 101), nil) },
		"effect has 65537 bytes": func(e *outrigger.Entry) { e.Effect("a", strings.Repeat("[", 65535)) },
		"not JSON":               func(e *outrigger.Entry) { e.Effect("a", math.NaN()) },
		"more than 100 levels":   func(e *outrigger.Entry) { e.Effect("a", deep) },
		"entry 1 has ended":      func(*outrigger.Entry) { old.Cancel("") },
		"use a Simulation":       func(*outrigger.Entry) { new(outrigger.Entry).After(0, nil) },
	} {
		onApply = call
		expectPanic(t, text, func() { simulate(&performer{}).Submit(nil) })
	}
	onApply = func(entry *outrigger.Entry) { entry.Effect("a", `"`+string(deep)) }
	expect(t, simulate(&performer{}).Submit, "", "")
	expectPanic(t, "needs the method Perform(", func() { simulate(&callback{}).Submit(nil) })
	expectPanic(t, "must be Performed(", func() { simulate(&misspelt{}).Submit(nil) })
}

func TestBadArgumentNamesItsCommand(t *testing.T) {
	p := startScript(t)
	p.at(0, "effect", `{"entry":1,"error":"the name of an effect must have 1 to 100 characters"}`)
	startScript(t).at(1<<53-1, "after 1", `{"entry":1,"error":"the delay is too long: it must end before 2^53 ms"}`)
}

func TestTimerThatFailsIsUndoneAndDroppedWithAWarning(t *testing.T) {
	p := startScript(t)
	for end, reason := range map[string]string{
		"fail": "failed", "panic": "panic: broken", "bug": "runtime error: index out of range [-1]", "stranger": strangerReason,
	} {
		p.at(0, "timers 1 after 5, "+end, `{"results":[""],"wake_at_ms":0}`)
		p.at(0, "", `{"results":[""],"warning":"the timer \"after 5; `+end+`\" failed and was dropped: `+reason+`"}`)
	}
	p.at(0, "grow 300; timers 1 effects 1, refuse", `{"results":[""],"wake_at_ms":0}`)
	p.at(0, "timers 1 note a, effects 1, fail", `{"results":[""],"wake_at_ms":0,
		"refusals":[{"id":"9-0","command":"effects 1; refuse","index":10,"time_ms":0,"error":"no: refused"}]}`)
	p.at(0, "", `{"results":["a"],"warning":"the timer \"note a; effects 1; fail\" failed and was dropped: failed; its changes stay"}`)
	if p.end() != 0 || !strings.Contains(p.stderr.String(), "time_test.go:") {
		t.Error(&p.stderr)
	}
}

func TestErrorOfTheMachineInATimerEndsTheProgramAndNamesNoEntry(t *testing.T) {
	p := startScript(t)
	fmt.Fprintln(p.stdin, `{"id":2,"op":"apply","entries":[{"index":1,"command":"after 0 disk"},{"index":2,"command":""}]}`)
	if p.answers.More() || p.end() != 1 || !strings.HasSuffix(p.stderr.String(), "no space left on device\n") {
		t.Error(&p.stderr)
	}
}

// tally returns bytes of its state, which the next command or timer changes.
type tally struct {
	dice
	Bytes [2]byte
}

func (t *tally) Apply([]byte, *outrigger.Entry) (any, error) {
	t.Bytes[0], t.Bytes[1] = 255, t.Bytes[1]+1
	return t.Bytes[:], nil
}

func TestBinaryResultDoesNotDependOnTheBatch(t *testing.T) {
	start(t, "tally").ask(`{"op":"apply","entries":[{"index":1,"command":""},{"index":2,"command":""}]}`,
		`{"results":[{"base64":"/wE="},{"base64":"/wI="}]}`)
}

// ---- Effects ----

// Otherwise an answer of more than 16 MiB restarts the program, and does so again after the restart.
func TestAnswerBeginsWithItsID(t *testing.T) {
	p := startScript(t)
	fmt.Fprintln(p.stdin, `{"id":2,"op":"apply","entries":[{"index":1,"command":"effects 1"}]}`)
	var answer json.RawMessage
	if p.answers.Decode(&answer); !strings.HasPrefix(string(answer), `{"id":2,`) {
		t.Error(string(answer))
	}
}

func TestEffectsAreListedByPosition(t *testing.T) {
	p := startScript(t)
	p.at(5, "effects 11", `{"results":[""],"effects":11}`)
	p.at(6, "effect a b; effects 1; clear", `{"results":[""],"effects":13}`)
	p.ask(`{"op":"effects","from":[1,10],"limit":2}`, `{"result":[
		{"id":"1-10-9f3a51c2","name":"many","time_ms":5,"data":""},
		{"id":"2-0-9f3a51c2","name":"a","time_ms":6,"data":"b"}]}`)
	p.ask(`{"op":"effects","from":[2,2],"limit":2}`, `{"result":[]}`)
}

func TestPerformIsDoneGivesUpOrIsRepeated(t *testing.T) {
	const request = `{"op":"perform","effect":{"id":"1-0-a","name":%q,"time_ms":5,"data":[1]},"attempt":2}`
	p := startScript(t)
	for name, expected := range map[string]string{
		"describe": `{"result":"[\"1-0-a\",5,2,[1]]"}`,
		"huge":     `{"result":"` + strings.Repeat("x", 65536) + `"}`,
		"nothing":  `{"result":""}`,
		"note a":   `{"result":"a"}`,
		"refuse":   `{"result":{"refused":"no: refused"}}`,
		"fail":     `{"error":"failed"}`,
		"panic":    `{"error":"panic: broken"}`,
	} {
		p.ask(fmt.Sprintf(request, name), expected)
	}
	start(t, "counter").ask(fmt.Sprintf(request, "a"), `{"error":"this program has no method Perform"}`)
}

func TestOutcomeRemovesItsEffectOnceAfterTheTimersThatAreDue(t *testing.T) {
	p := startScript(t)
	p.at(0, "effect a; effect b after 50; effect c panic; after 1 note due; clear", `{"results":[""],"wake_at_ms":1,"effects":3}`)
	p.at(1, `{"effect":"1-1-9f3a51c2","error":"dropped"}`, `{"results":[],"wake_at_ms":51,"effects":2}`)
	for _, id := range []string{"1-0-9f3a51c2", "1-0-9f3a51c2", "1-2-other", "unknown"} {
		p.at(1, `{"effect":"`+id+`","result":"ok"}`, `{"results":[],"wake_at_ms":51,"effects":1}`)
	}
	p.at(1, `{"effect":"1-2-9f3a51c2","result":""}`,
		`{"results":[],"wake_at_ms":51,"warning":"the outcome of the effect \"c\" failed and was dropped: panic: broken"}`)
	p.at(1, "", `{"results":["due b=/dropped 2-0 a=ok/<nil>"],"wake_at_ms":51}`)
}

// ---- Limits ----

const tooManyEffects = "10000 effects are waiting: see `outrigger effects`"

func TestAtTheLimitOnlyACommandThatAddsAnEffectIsUndoneAndRefused(t *testing.T) {
	simulation := simulate(&script{})
	expect(t, simulation.Submit, "grow 300; effects 10000", "")
	expect(t, simulation.Submit, "after 1 effects 1", "2-0")
	expectRefusal(t, simulation, "note a; cancel 2-0; effect a; note b", tooManyEffects)
	simulation.Advance(time.Millisecond)
	expect(t, simulation.Query, "", "1001 [2-0]")
	effects := simulation.Effects()
	simulation.Finish(effects[10000], nil, nil)
	simulation.Finish(effects[0], nil, nil)
	expect(t, simulation.Submit, "clear; effect a", "7-0-00000000")
}

func TestAtTheLimitNoCommandRunsIfItCouldNotBeUndone(t *testing.T) {
	simulation := simulate(&script{})
	expect(t, simulation.Submit, "grow 100000; effects 10000", "")
	expectRefusal(t, simulation, "panic", tooManyEffects)
}

func TestAtTheLimitOfTimersACommandCanStillReplaceOne(t *testing.T) {
	simulation := simulate(&script{})
	expect(t, simulation.Submit, "timers 1000000", "")
	simulation.TimeMs = 0 // So that none is due.
	expectRefusal(t, simulation, "after 5; cancel 0-0", "1000000 timers are waiting")
	expect(t, simulation.Submit, "cancel 1-7; after 5; effect a", "3-0 3-1-00000000")
}

// ---- Snapshots ----

func TestTimersAndEffectsAreSavedInATrailer(t *testing.T) {
	const saved = `{"Log":null,"Large":null,"Any":null}
{"timers":[[10,"1-1","note é"],[1001,"1-0",{"base64":"/w=="}]],"effects":[{"id":"1-2-9f3a51c2","name":"a","time_ms":1,"data":"b"}]}
["outrigger-agenda-1",                 134]
`
	old, fresh, file := startScript(t), startScript(t), filepath.Join(t.TempDir(), "state")
	old.at(1, "bytes; after 9 note é; effect a b; after 1; cancel 1-3; clear", `{"results":[""],"wake_at_ms":10,"effects":1}`)
	old.expectSnapshot(file, saved)
	fresh.at(0, "timers 2; effects 2", `{"results":[""],"wake_at_ms":0,"effects":2}`)
	fresh.ask(fmt.Sprintf(`{"op":"restore","file":%q}`, file), `{"wake_at_ms":10,"effects":1}`)
	fresh.expectSnapshot(file, saved)
	fresh.at(10, "", `{"results":["é"],"wake_at_ms":1001,"effects":1}`)
	fresh.ask(`{"op":"restore","state":{}}`, `{}`)
}

func TestWithoutTimersAndEffectsSnapshotsAreThoseOfCommit57716b2a(t *testing.T) {
	p, file := start(t, "store"), filepath.Join(t.TempDir(), "state")
	for name, saved := range map[string]string{
		"plain": `{"Jobs":[{"ID":1,"Next":null}]}`,
		"numbers": `"outrigger-go-1"` + "\n" + `[{"Any":["[]interface {}",1],"Big":null,"Both":null,"Index":null,"Jobs":null,` +
			`"Points":null,"Raw":null,"Stamped":null,"Times":null},[["int","1"],["uint64","18446744073709551615"],` +
			`["float32","0.10000000149011612"],["complex128","(0+2i)"]]]`,
	} {
		os.WriteFile(file, []byte(saved), 0o600)
		p.ask(fmt.Sprintf(`{"op":"restore","file":%q}`, file), `{}`)
		p.expectState(name)
		p.expectSnapshot(file, saved)
	}
}

// ---- The simulation ----

func TestSimulationFiresEachTimerAtItsOwnTime(t *testing.T) {
	simulation := simulate(&script{Any: 1}) // That is saved as a table.
	expect(t, simulation.Submit, "time; again 500", "1000")
	simulation.Advance(499 * time.Millisecond)
	expect(t, simulation.Query, "", "1499 [1000]")
	simulation.Restart()
	simulation.Advance(time.Second)
	expect(t, simulation.Query, "", "2499 [1000 1500 2000]")
}

func TestSimulationRecordsEffectsUntilTheTestFinishesThem(t *testing.T) {
	simulation := simulate(&script{})
	expect(t, simulation.Submit, "effect a; effect b; clear", "")
	simulation.Restart()
	effects := simulation.Effects()
	simulation.Finish(effects[1], nil, errors.New("no"))
	simulation.Finish(effects[0], []int{1}, nil)
	expect(t, simulation.Query, "", "1000 [b=/no a=[1]/<nil>]")
	if left := simulation.Effects(); left != nil {
		t.Error(left)
	}
}

func TestSimulationPanicsIfATimerFailsAndDoesNotHang(t *testing.T) {
	for command, text := range map[string]string{"after 5 bug": "index out of range", "again 0": "again and again without a delay"} {
		simulation := simulate(&script{})
		simulation.Submit([]byte(command))
		expectPanic(t, text, func() { simulation.Advance(time.Second) })
	}
	ticking := simulate(&script{})
	expect(t, ticking.Submit, "timers 1 note a; again 1", "")
	ticking.Advance(1500 * time.Millisecond)
	expect(t, ticking.Submit, "count", "1501")
}
