package main

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"counter/outrigger"
)

type (
	job struct {
		ID   int
		Next *job
	}
	user       struct{ ID int }
	registered struct{ ID int }
	stranger   struct{ ID int }
	both       struct {
		job
		user
	}
	stamped struct {
		time.Time
		Note string
	}
)

// store takes the names of changes as commands. A query compares the state with such a change.
type store struct {
	Index   map[string]*job   `json:",omitempty"`
	Any     any               `json:",omitempty"`
	Jobs    []job             `json:",omitempty"`
	Points  []map[[2]int]bool `json:",omitempty"`
	Both    *both             `json:",omitempty"`
	Stamped *stamped          `json:",omitempty"`
	Big     map[int]big.Int   `json:",omitempty"`
	Times   []time.Time       `json:",omitempty"`
	Raw     []json.RawMessage `json:",omitempty"`
}

var exact = map[string]func(*store){
	"plain":         func(s *store) { s.Jobs = []job{{ID: 1}} },
	"not UTF-8":     func(s *store) { s.Index = map[string]*job{"\xfe": nil, "\xff": {}} },
	"empty map":     func(s *store) { s.Index = map[string]*job{} },
	"numbers":       func(s *store) { s.Any = []any{1, uint64(math.MaxUint64), float32(0.1), 2i} },
	"infinity":      func(s *store) { s.Any = math.Inf(-1) },
	"composed":      func(s *store) { s.Any = map[[1]int][]*registered{{1}: {{2}, nil}} },
	"bytes":         func(s *store) { s.Any = [][]byte{{255}, {}, nil} },
	"array keys":    func(s *store) { s.Points = []map[[2]int]bool{{{1, 2}: true}} },
	"same field":    func(s *store) { s.Both = &both{job{ID: 1}, user{2}} },
	"embedded time": func(s *store) { s.Stamped = &stamped{time.Unix(1, 2).UTC(), "note"} },
	"own format":    func(s *store) { s.Big = map[int]big.Int{1: *big.NewInt(7)} },
	"raw":           func(s *store) { s.Raw = []json.RawMessage{[]byte(`[ "<" ]`), nil} },
	"cycle":         func(s *store) { s.Any = s },
	"times": func(s *store) {
		berlin, _ := time.LoadLocation("Europe/Berlin")
		s.Times = []time.Time{{}, time.Unix(1<<40, 0), time.Unix(1, 0).In(berlin)}
	},
	"deep": func(s *store) {
		s.Jobs = []job{{}}
		for id := 0; id < 11000; id++ {
			s.Jobs[0].Next = &job{id, s.Jobs[0].Next}
		}
	},
}

var others = map[string]func(*store){
	"clear":    func(s *store) { *s = store{} },
	"grow":     func(s *store) { s.Jobs = make([]job, 999) },
	"pair":     func(s *store) { s.Jobs = make([]job, 2) },
	"stranger": func(s *store) { s.Any, s.Jobs[0].ID = stranger{}, 9 },
	"overlap":  func(s *store) { s.Any = s.Jobs[1:] },
	"shared":   func(s *store) { s.Jobs = []job{{Next: &job{}}}; s.Index = map[string]*job{"a": s.Jobs[0].Next} },
	"element":  func(s *store) { s.Jobs = []job{{}}; s.Index = map[string]*job{"a": &s.Jobs[0]} },
	"field":    func(s *store) { s.Both = &both{}; s.Index = map[string]*job{"a": &s.Both.job} },
	"number":   func(s *store) { s.Index = map[string]*job{"a": {}}; s.Any = &s.Index["a"].ID },
	"finish":   func(s *store) { s.Index["a"].ID = 7 },
}

func (s *store) Apply(command []byte, _ *outrigger.Entry) (any, error) {
	for _, name := range strings.Split(string(command), ",") {
		if name == "NaN" {
			return math.NaN(), nil
		} else if change := exact[name]; change != nil {
			change(s)
		} else {
			others[name](s)
		}
	}
	return "", nil
}

func (s *store) Query(query []byte) (any, error) {
	expected := &store{}
	expected.Apply(query, nil)
	return reflect.DeepEqual(s, expected), nil
}

func (p *program) change(names string) { p.apply(`"`+names+`"`, `""`) }

func (p *program) expectState(names string) {
	p.t.Helper()
	p.ask(`{"op":"query","query":"`+names+`"}`, `{"result":"true"}`)
}

// restore replaces the state with its snapshot, and returns the snapshot.
func (p *program) restore() string {
	file := filepath.Join(p.t.TempDir(), "state")
	p.ask(fmt.Sprintf(`{"op":"snapshot","file":%q}`, file), `{"file":true}`)
	p.ask(fmt.Sprintf(`{"op":"restore","file":%q}`, file), `{}`)
	saved, _ := os.ReadFile(file)
	return string(saved)
}

func TestValuesAreRestoredExactly(t *testing.T) {
	for name := range exact {
		t.Run(name, func(t *testing.T) {
			p := start(t, "store")
			p.change(name)
			saved := p.restore()
			p.expectState(name)
			if json.Valid([]byte(saved)) != (name == "plain") || p.restore() != saved {
				t.Errorf("snapshot: %.200s", saved)
			}
		})
	}
}

func TestSharedValuesStayShared(t *testing.T) {
	p := start(t, "store")
	for _, name := range []string{"shared", "element", "field", "number"} {
		p.change("clear," + name)
		p.restore()
		p.change("finish")
		p.expectState(name + ",finish")
	}
}

const strangerReason = "main.stranger in an interface of the state cannot be saved: see outrigger.Register"

func TestCommandThatStoresAnUnknownTypeIsUndone(t *testing.T) {
	p := start(t, "store")
	p.change("grow")
	p.change("element")
	for range [2]int{} {
		p.apply(`"stranger"`, `{"refused":"`+strangerReason+`"}`)
		p.expectState("element")
		p.restore()
	}
}

func TestUndoSaysWhatItCannotKeep(t *testing.T) {
	p := start(t, "store")
	p.change("pair,overlap")
	p.apply(`"stranger"`, `{"refused":"`+strangerReason+`"}`)
	if p.end(); !strings.Contains(p.stderr.String(), "not exact: two slices of main.job overlap") {
		t.Error(&p.stderr)
	}
}

func TestSnapshotOfALargeStateSaysWhatItCannotKeep(t *testing.T) {
	p := start(t, "store")
	p.change("grow,overlap")
	p.restore()
	p.change("stranger")
	p.ask(`{"op":"snapshot"}`, `{"error":"`+strangerReason+`"}`)
	ending := "overlap, and will be copies after a restore\n" + strangerReason + "\n"
	if p.end() != 0 || !strings.HasSuffix(p.stderr.String(), ending) {
		t.Error(&p.stderr)
	}
}

func TestResultThatIsNotJSONNamesItsCommand(t *testing.T) {
	const request = `{"op":"apply","entries":[{"index":7,"time_ms":1,"command":"NaN"}]}`
	start(t, "store").ask(request, `{"entry":7,"error":"the result is not JSON: json: unsupported value: NaN"}`)
}
