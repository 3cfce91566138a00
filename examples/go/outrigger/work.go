// Timers and outcomes when they run, and after they have failed.

package outrigger

import (
	"fmt"
	"os"
	"sort"
)

const (
	maxFailuresPerEntry = 10   // Must be the same on all nodes.
	carefulRuns         = 16   // One bug often fails many timers. A copy is cheaper than a rebuild.
	maxNotes            = 5000 // Failures in one answer, and refusals.
)

// work is a timer, or an effect with its outcome.
type work struct {
	timer  *timer
	effect *savedEffect
}

type outcome struct {
	Result *string `json:"result,omitempty"`
	Error  *string `json:"error,omitempty"`
}

// failure is the last run of some work.
type failure struct {
	Index    uint64  `json:"index"`
	TimeMs   int64   `json:"time_ms"`
	Attempts int     `json:"attempts,omitempty"`
	Error    *string `json:"error,omitempty"`
}

// workAt is the id of some work, and the entry at which it runs.
type workAt struct {
	index uint64
	id    string
}

// shownWork is work as operators see it.
type shownWork struct {
	ID      string  `json:"id"`
	Command *string `json:"command,omitempty"`
	Effect  *string `json:"effect,omitempty"`
	failure
}

func (w work) id() string {
	if w.timer != nil {
		return w.timer.String()
	}
	return w.effect.ID
}

func (w work) name() string {
	if w.timer != nil {
		return fmt.Sprintf("the timer %.100q", string(w.timer.command))
	}
	return fmt.Sprintf("the outcome of the effect %.100q", w.effect.Name)
}

// failure is nil until it has failed.
func (w work) failure() *failure {
	if w.timer != nil {
		return w.timer.failure
	}
	return w.effect.Failure
}

func (w work) describe(run failure) shownWork {
	if w.timer == nil {
		return shownWork{ID: w.id(), Effect: &w.effect.Name, failure: run}
	}
	command := beginning(w.timer.command)
	return shownWork{ID: w.id(), Command: &command, failure: run}
}

func beginning(command []byte) string { return fmt.Sprintf("%.200s", command) }

// runWork returns whether the work has failed, and is kept.
func (r *runner) runWork(step *step, w work) bool {
	if _, has := r.machine.(OutcomeHandler); !has && w.timer == nil {
		return false
	}
	next, run := step.next, failure{Index: step.next.index, TimeMs: step.timeMs, Attempts: 1}
	if !r.failing[workAt{next.index, w.id()}] {
		stack, err := r.call(step, w)
		if err == nil {
			return false
		}
		if !r.keeps {
			warning := fmt.Sprintf("%s failed and was dropped: %v", w.name(), err)
			r.news["warning"] = warning
			r.warn(warning, stack)
			return false
		}
		r.warn(fmt.Sprintf("%s has failed and is kept: %v", w.name(), err), stack)
		r.note("failures", step, w, err)
	}
	step.next, r.careful = next, carefulRuns // As if it had not run.
	if last := w.failure(); last != nil {
		run.Attempts += last.Attempts
	}
	if w.timer != nil {
		w.timer.failure = &run
	} else {
		w.effect.Failure = &run
	}
	r.agenda.keep(w)
	return true
}

// call returns the error of a timer or of Performed. To skip the entry would not help.
func (r *runner) call(step *step, w work) ([]byte, error) {
	values := smallStateValues
	if r.careful > 0 {
		r.careful, values = r.careful-1, limitStateValues
	}
	before := r.guard.copy(values)
	entry, changes := r.newEntry(step)
	stack, err := catch(func() error {
		if w.timer == nil {
			return r.machine.(OutcomeHandler).Performed(w.effect.public(), entry)
		}
		entry.timer = w.id()
		_, err := r.machine.Apply(append([]byte{}, w.timer.command...), entry) // If it fails, it is kept as it was.
		return err
	})
	entry.changes = nil
	hasFailed := err != nil && !isRefused(err)
	if isOfTheMachine(err) {
		os.Stderr.Write(stack)
		panic(err)
	}
	if hasFailed && before != nil {
		r.guard.undo(before)
		return stack, err
	}
	if hasFailed && r.keeps { // Outrigger rebuilds the state.
		os.Stderr.Write(stack)
		r.applying, r.spoiler = step.next.index, w.id()
		panic(misuse(err.Error()))
	}
	if unsavable := r.guard.check(); unsavable != nil {
		return stack, unsavable
	}
	switch {
	case hasFailed:
		return stack, fmt.Errorf("%w; its changes stay", err)
	case err != nil:
		r.note("refusals", step, w, err)
	default:
		r.agenda.commit(changes)
	}
	return nil, nil
}

func (r *runner) note(kind string, step *step, w work, err error) {
	if notes, _ := r.news[kind].([]shownWork); len(notes) < maxNotes {
		text := fmt.Sprintf("%.300v", err.Error())
		r.news[kind] = append(notes, w.describe(failure{Index: step.next.index, TimeMs: step.timeMs, Error: &text}))
	}
}

func (a *agenda) keep(w work) {
	a.failed[w.id()] = w
	if w.timer == nil {
		a.failedOutcomes++
	}
}

func (a *agenda) takeFailed(id string) (work, bool) {
	w, has := a.failed[id]
	delete(a.failed, id)
	if has && w.timer == nil {
		a.failedOutcomes--
	}
	return w, has
}

// failedWork returns the failed work by position; with an id, only that one.
func (a *agenda) failedWork(only *string) []work {
	found := []work{}
	for id, w := range a.failed {
		if only == nil || *only == id {
			found = append(found, w)
		}
	}
	sort.Slice(found, func(i, j int) bool { return found[i].position().isBefore(found[j].position()) })
	return found
}

func (w work) position() position {
	if w.timer != nil {
		return w.timer.position
	}
	return w.effect.position
}

// listing answers the request `timers`.
func (a *agenda) listing(request *request) map[string]any {
	waiting, failed := []map[string]any{}, []shownWork{}
	if request.Waiting > 0 {
		sort.Sort(a.timers) // A sorted list is a heap, too.
	}
	for i := request.Skip; i < len(a.timers) && len(waiting) < request.Waiting; i++ {
		timer := a.timers[i]
		waiting = append(waiting, map[string]any{"id": timer.String(), "at_ms": timer.atMs, "command": beginning(timer.command)})
	}
	kept := a.failedWork(request.Only)
	sort.SliceStable(kept, func(i, j int) bool { return kept[i].failure().Index < kept[j].failure().Index })
	for i := 0; i < len(kept) && i < request.Failed; i++ {
		failed = append(failed, kept[i].describe(*kept[i].failure()))
	}
	return map[string]any{"waiting_count": len(a.timers), "failed_count": len(a.failed), "waiting": waiting, "failed": failed}
}
