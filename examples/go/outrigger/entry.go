// What a command can know and ask for: the time, random numbers, timers and effects.

package outrigger

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"math/rand"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"
)

// These must be the same on all nodes.
const (
	maxDataBytes = 64 << 10
	maxDataDepth = 100
	maxAtMs      = 1<<53 - 1
)

// Entry describes a command. It is the same on all nodes.
//
// Its timers and effects are saved beside the state. A refused command leaves none behind. After,
// Cancel and Effect panic at a bad argument, and when the command has ended. That counts as a panic
// of the runtime; see [Machine].
type Entry struct {
	Index   uint64 // Position in the log.
	TimeMs  int64  `json:"time_ms"` // Unix time in milliseconds.
	Session string // Empty if the client has none.
	// The name in its token or certificate, or empty.
	Caller string `json:",omitempty"`

	cluster string
	random  *rand.Rand
	timer   string
	changes *changes // Nil when the command has ended.
}

// Effect is something that must happen outside.
type Effect struct {
	ID      string // The same in each attempt. With it, the receiver can drop repetitions.
	Name    string
	TimeMs  int64 // Of the entry that asked for it.
	Data    json.RawMessage
	Attempt int    // In Perform: 1, 2, and so on. A new leader starts again.
	Result  string // In Performed: what Perform has returned.
	Err     error  // In Performed: nil if it is done. A [Refused] if Perform gave up, or an operator dropped it.
}

// Decode reads the data of the effect into a pointer, as json.Unmarshal does.
func (e Effect) Decode(data any) error { return json.Unmarshal(e.Data, data) }

// misuse is the reason of a panic that only the program can have caused.
type misuse string

func (m misuse) Error() string { return string(m) }

func require(condition bool, format string, values ...any) {
	if !condition {
		panic(misuse(fmt.Sprintf(format, values...)))
	}
}

// Random returns random numbers that are the same on every node. Their seed is the FNV-1a hash of
// the cluster id, the index, and the id of the timer if there is one. Clients can predict them.
func (e *Entry) Random() *rand.Rand {
	if e.random == nil {
		seed := fnv.New64a()
		fmt.Fprintf(seed, "%s/%d", e.cluster, e.Index)
		if e.timer != "" {
			fmt.Fprintf(seed, "/%s", e.timer)
		}
		e.random = rand.New(rand.NewSource(int64(seed.Sum64())))
	}
	return e.random
}

// Timer returns the id of the timer that gives this command, or "". Clients can send the same text.
func (e *Entry) Timer() string { return e.timer }

// After sets a timer and returns its id. After the delay, Apply gets the command once, and its result
// is dropped. So is a [Refused]. After another error or a panic, its changes are undone. The timer
// is kept, and runs again with the next version: see `outrigger timers`.
// Only an error of a system call ends the program; the timer then fires again.
//
// The delay is rounded to milliseconds; a negative one counts as 0. The command has at most 64 KiB.
// While 1,000,000 timers wait, a command that adds one is refused.
func (e *Entry) After(delay time.Duration, command []byte) string {
	changes := e.open()
	require(len(command) <= maxDataBytes, "the command of a timer has %d bytes; the limit is %d", len(command), maxDataBytes)
	atMs := changes.step.timeMs + toMs(delay)
	require(atMs <= maxAtMs, "the delay is too long: it must end before 2^53 ms")
	timer := &timer{atMs: atMs, position: changes.step.nextPosition(), command: append(text{}, command...)}
	changes.timers = append(changes.timers, timer)
	return timer.String()
}

// Cancel cancels a timer, also one that has failed and is kept. If it is unknown or has fired, nothing happens.
func (e *Entry) Cancel(timer string) {
	changes := e.open()
	if position := positionOf(timer); position.String() == timer {
		changes.cancelled = append(changes.cancelled, position)
	}
}

// Effect asks for something to happen outside, and returns the id of this effect. The machine must be
// a [Performer]. Perform gets the effect at least once.
//
// The name has 1 to 100 characters. The data is copied with json.Marshal, to at most 64 KiB. While
// 10,000 effects wait, a command that adds one is undone and refused. If the state cannot be undone,
// all commands are refused then; see examples/README.md.
func (e *Entry) Effect(name string, data any) string {
	changes := e.open()
	checkMethods(changes.step.machine)
	require(name != "" && utf8.RuneCountInString(name) <= 100, "the name of an effect must have 1 to 100 characters")
	effect := &savedEffect{Name: strings.ToValidUTF8(name, "\ufffd"), TimeMs: changes.step.timeMs, Data: copyData(data)}
	effect.position = changes.step.nextPosition()
	effect.ID = fmt.Sprintf("%s-%.8s", effect.position, e.cluster)
	changes.effects = append(changes.effects, effect)
	return effect.ID
}

func (e *Entry) open() *changes {
	if e.changes == nil {
		panic(misuse(fmt.Sprintf("the command of entry %d has ended: use the current entry; in a test, use a Simulation", e.Index)))
	}
	return e.changes
}

func toMs(delay time.Duration) int64 {
	if delay < 0 {
		return 0
	}
	return delay.Round(time.Millisecond).Milliseconds()
}

// checkMethods finds wrong signatures, which the compiler does not notice in optional methods.
func checkMethods(machine Machine) {
	_, performs := machine.(Performer)
	require(performs, "an effect needs the method Perform(outrigger.Effect) (any, error) in the machine")
	if _, handles := machine.(OutcomeHandler); !handles {
		require(!reflect.ValueOf(machine).MethodByName("Performed").IsValid(),
			"the method must be Performed(outrigger.Effect, *outrigger.Entry) error")
	}
}

// copyData returns JSON that other readers accept: UTF-8, and not too deep.
func copyData(data any) json.RawMessage {
	encoded, err := json.Marshal(data)
	require(err == nil, "the data of an effect is not JSON: %v", err)
	encoded = bytes.ToValidUTF8(encoded, []byte("\ufffd"))
	require(len(encoded) <= maxDataBytes, "the data of an effect has %d bytes; the limit is %d", len(encoded), maxDataBytes)
	depth, inString := 0, false
	for i := 0; i < len(encoded); i++ {
		switch c := encoded[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == '[' || c == '{'):
			depth++
			require(depth <= maxDataDepth, "the data of an effect has more than %d levels", maxDataDepth)
		case !inString && (c == ']' || c == '}'):
			depth--
		}
	}
	return encoded
}
