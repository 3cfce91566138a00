// Runs a machine: the machine protocol.

package outrigger

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"math/rand"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"time"
	"unicode/utf8"
)

// Machine is a replicated state machine. Its fields are its state. They are saved and restored for
// you, so all of them must be exported, and none may be a func or a channel. Values are restored
// exactly, also a pointer, map or slice that the state holds twice. The exceptions: slices lose
// their capacity, and slices that overlap in part become copies. For values in interfaces, see
// [Register]. For your own format, implement json.Marshaler and json.Unmarshaler.
//
// All nodes must get the same state and the same results. So do not use the clock, package-level
// random numbers, or the order of a map; the entry has a time and random numbers. The cluster compares
// the saved states; a method CompareAs() string chooses another way, see docs/copies.md.
//
// A result is a string, bytes, or any value for json.Marshal.
type Machine interface {
	// Apply changes the state. An error refuses the command, which must not have changed the state.
	// A panic restarts the program, on every node. If it comes from the runtime, as for a nil map,
	// the command is then skipped, and its client gets the error. Any other panic may be caused by
	// the machine, so the command is repeated until it works.
	Apply(command []byte, entry *Entry) (result any, err error)
	// Query reads the state and must not change it.
	Query(query []byte) (result any, err error)
}

// Entry describes a command. It is the same on all nodes.
type Entry struct {
	Index   uint64 // Position in the log.
	TimeMs  int64  `json:"time_ms"` // Unix time in milliseconds.
	Session string // Empty if the client has none.

	cluster string
	random  *rand.Rand
}

// Random returns random numbers that are the same on every node. Their seed is the FNV-1a hash of
// the cluster id and the index. Clients can predict them.
func (e *Entry) Random() *rand.Rand {
	if e.random == nil {
		seed := fnv.New64a()
		fmt.Fprintf(seed, "%s/%d", e.cluster, e.Index)
		e.random = rand.New(rand.NewSource(int64(seed.Sum64())))
	}
	return e.random
}

type request struct {
	ID      uint64
	Op      string
	Cluster string
	Entries []struct {
		Entry
		Command text
	}
	Query text
	State json.RawMessage
	File  string
}

// Run runs a machine until standard input ends. The machine must be a pointer. Text that the program
// prints goes to standard error, because standard output is for answers only.
func Run(machine Machine) {
	requests, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var applying struct{ id, index uint64 } // The index is 0 outside of Apply.
	defer func() {
		if reason := recover(); reason != nil {
			fmt.Fprintf(os.Stderr, "%s\npanic: %v\n", debug.Stack(), reason)
			if bug, is := reason.(runtime.Error); is && applying.index > 0 {
				_ = answers.Encode(map[string]any{"id": applying.id, "error": bug.Error(), "entry": applying.index})
			}
			os.Exit(1)
		}
	}()
	os.Stdout = os.Stderr
	state := reflect.ValueOf(machine).Elem()
	Register(machine, false, "", 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0),
		uint16(0), uint32(0), uint64(0), float32(0), 0.0, complex64(0), 0i, struct{}{},
		time.Time{}, time.Second, json.Number(""), json.RawMessage{})
	must(inspect(state, math.MaxInt).err)
	guard := guard{state: state}
	guard.remember()
	cluster := ""
	for {
		var request request
		err := requests.Decode(&request)
		if errors.Is(err, io.EOF) {
			return
		}
		must(err)
		answer := map[string]any{"id": request.ID}
		switch request.Op {
		case "hello":
			cluster = request.Cluster
			answer["max_line_bytes"], answer["compare"] = 16<<20, "json"
			if own, has := machine.(interface{ CompareAs() string }); has {
				answer["compare"] = own.CompareAs()
			}
		case "apply":
			results := make([]any, len(request.Entries))
			for i := range request.Entries {
				entry := &request.Entries[i]
				entry.cluster = cluster
				applying.id, applying.index = request.ID, entry.Index
				results[i] = encode(machine.Apply(entry.Command, &entry.Entry))
				applying.index = 0
				if err := guard.check(); err != nil {
					fmt.Fprintf(os.Stderr, "entry %d is refused: %v\n", entry.Index, err)
					results[i] = encode(nil, err)
				}
			}
			answer["results"] = results
		case "query":
			answer["result"] = encode(machine.Query(request.Query))
		case "snapshot":
			if err := save(state, request.File); err != nil {
				fmt.Fprintln(os.Stderr, err)
				answer["error"] = err.Error()
			} else {
				answer["file"] = true
			}
		case "restore":
			saved := []byte(request.State)
			if request.File != "" {
				saved, err = os.ReadFile(request.File)
				must(err)
			}
			load(state, saved)
			guard.remember()
		}
		must(answers.Encode(answer))
	}
}

// text is a JSON string or {"base64": "…"}.
type text []byte

func (t *text) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		var decoded string
		err := json.Unmarshal(data, &decoded)
		*t = text(decoded)
		return err
	}
	var decoded struct{ Base64 []byte }
	err := json.Unmarshal(data, &decoded)
	*t = decoded.Base64
	return err
}

// encode converts a result for the protocol.
func encode(result any, err error) any {
	if err != nil {
		return map[string]string{"refused": err.Error()}
	}
	var encoded []byte
	switch result := result.(type) {
	case string:
		encoded = []byte(result)
	case []byte:
		encoded = result
	default:
		encoded, err = json.Marshal(result)
		if err != nil {
			// For example NaN. It is too late to refuse: the state has changed.
			fmt.Fprintln(os.Stderr, "the result is not JSON:", err)
			encoded, _ = json.Marshal(map[string]string{"error": "done, but the result is not JSON: " + err.Error()})
		}
	}
	if utf8.Valid(encoded) {
		return string(encoded)
	}
	return map[string][]byte{"base64": encoded}
}
