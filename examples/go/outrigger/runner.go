// What happens at an entry: first the timers that are due, then a command or the outcome of an effect.

package outrigger

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"reflect"
	"runtime/debug"
	"syscall"
	"time"
)

// These must be the same on all nodes.
const (
	maxTimersPerEntry = 1000
	limitStateValues  = 100_000 // At a limit, a state of this size is still copied for an undo.
)

// runner gives entries and queries to a machine, in a cluster or in a Simulation.
type runner struct {
	machine  Machine
	guard    guard
	agenda   *agenda
	cluster  string
	applying uint64                             // The index while the command of a client runs, otherwise 0.
	warn     func(warning string, stack []byte) // After a timer or Performed has failed.
	spoiler  string                             // With applying: the id of failed work whose changes cannot be undone.
	news     map[string]any                     // For the next answer.
	keeps    bool                               // Whether failed work is kept. The cluster's level decides that.
	failing  map[workAt]bool                    // The spoilers of earlier processes.
	careful  int                                // Before so many timers and outcomes, a larger state is copied.
}

// step is shared by everything that runs at one index.
type step struct {
	machine Machine
	timeMs  int64
	next    position
}

func (s *step) nextPosition() position {
	s.next.number++
	return position{s.next.index, s.next.number - 1}
}

func newRunner(machine Machine, warn func(string, []byte)) *runner {
	r := &runner{machine: machine, guard: guard{state: reflect.ValueOf(machine).Elem()}, agenda: newAgenda(), warn: warn}
	r.news, r.failing = map[string]any{}, map[workAt]bool{}
	Register(machine, false, "", 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0),
		uint16(0), uint32(0), uint64(0), float32(0), 0.0, complex64(0), 0i, struct{}{},
		time.Time{}, time.Second, json.Number(""), json.RawMessage{})
	must(inspect(r.guard.state, math.MaxInt).err)
	r.guard.remember()
	return r
}

func (r *runner) applyCommand(logged *logEntry) (result []byte, err error) {
	step := r.fireTimers(logged)
	// At a limit, only a run shows whether the command adds more. That run must be undone.
	var before *stateCopy
	if limit := r.agenda.reachedLimit(nil); limit != nil {
		if before = r.guard.copy(limitStateValues); before == nil {
			return nil, limit
		}
	}
	entry, changes := r.newEntry(step)
	entry.Session, r.applying = logged.Session, logged.Index
	entry.Caller = logged.Caller
	value, err := r.machine.Apply(logged.Command, entry)
	if err == nil {
		result, err = toBytes(value)
		require(err == nil, "%v", err) // It is too late to refuse: the state has changed.
	}
	entry.changes, r.applying = nil, 0
	if before != nil && err == nil {
		if err = r.agenda.reachedLimit(changes); err != nil {
			r.guard.undo(before)
		}
	}
	if unsavable := r.guard.check(); unsavable != nil {
		fmt.Fprintf(os.Stderr, "entry %d is refused: %v\n", logged.Index, unsavable)
		return nil, unsavable
	}
	if err == nil {
		r.agenda.commit(changes)
	}
	return result, err
}

func (r *runner) applyEvent(logged *logEntry) {
	event := logged.Event
	if event.BackMs > 0 {
		r.agenda.moveBack(event.BackMs)
	}
	step := r.fireTimers(logged)
	if taken := r.agenda.takeEffect(event.Effect); taken != nil {
		text := string(event.Result)
		if taken.Outcome = (&outcome{Result: &text}); event.Error != nil {
			text, taken.Outcome = string(*event.Error), &outcome{Error: &text}
		}
		r.runWork(step, work{effect: taken})
	} else if timer := r.agenda.byPosition[positionOf(event.Fire)]; timer != nil {
		r.agenda.removeTimer(timer.position)
		r.runWork(step, work{timer: timer})
	} else if kept, has := r.agenda.takeFailed(event.Retry); has {
		r.runWork(step, kept)
	} else if kept, has := r.agenda.failed[event.Failed]; has {
		kept.failure().Error = event.Reason
	} else {
		r.agenda.takeFailed(event.Drop)
	}
}

func (r *runner) fireTimers(logged *logEntry) *step {
	step := &step{r.machine, logged.TimeMs, position{index: logged.Index}}
	for fired, failures := 0, 0; fired < maxTimersPerEntry && failures < maxFailuresPerEntry; fired++ {
		timer := r.agenda.firstDue(logged.TimeMs)
		if timer == nil || timer.index == logged.Index { // Those of this entry come after all others that are due.
			break
		}
		r.agenda.removeTimer(timer.position)
		if r.runWork(step, work{timer: timer}) {
			failures++
		}
	}
	return step
}

func (r *runner) newEntry(step *step) (*Entry, *changes) {
	both := &struct { // One allocation for each command.
		entry   Entry
		changes changes
	}{changes: changes{step: step}}
	both.entry = Entry{Index: step.next.index, TimeMs: step.timeMs, cluster: r.cluster, changes: &both.changes}
	return &both.entry, &both.changes
}

// catch turns a panic into an error with a stack.
func catch(call func() error) (stack []byte, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			stack = debug.Stack()
			if err, _ = reason.(error); err == nil {
				err = fmt.Errorf("panic: %v", reason)
			}
		}
	}()
	return nil, call()
}

// isOfTheMachine reports whether the error may come from the disk or the setup of only this node.
func isOfTheMachine(err error) bool {
	return err != nil && (errors.As(err, new(syscall.Errno)) || errors.As(err, new(*fs.PathError)))
}

func (r *runner) query(query []byte, timeMs int64) ([]byte, error) {
	if querier, has := r.machine.(TimeQuerier); has {
		return toResult(querier.QueryWithTime(query, timeMs))
	}
	return toResult(r.machine.Query(query))
}

func (r *runner) save() ([]byte, error) {
	state, err := save(r.guard.state)
	if err != nil {
		return nil, err
	}
	return r.agenda.appendTrailer(state), nil
}

func (r *runner) load(saved []byte) {
	saved, r.agenda = cutTrailer(saved)
	load(r.guard.state, saved)
	r.guard.remember()
}
