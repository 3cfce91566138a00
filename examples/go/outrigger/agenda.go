// The timers and effects that wait, and how they are saved.

package outrigger

import (
	"bytes"
	"container/heap"
	"encoding/json"
	"fmt"
	"sort"
	"strconv"
	"strings"
)

// These must be the same on all nodes.
const (
	maxTimers  = 1_000_000
	maxEffects = 10_000
)

const trailerStart = `["outrigger-agenda-1",`

// position is the index of an entry, and the number of a timer or effect within that entry.
type position struct{ index, number uint64 }

// positionOf reads the start of an id. It takes anything else for 0.
func positionOf(id string) (p position) {
	index, rest, _ := strings.Cut(id, "-")
	number, _, _ := strings.Cut(rest, "-")
	p.index, _ = strconv.ParseUint(index, 10, 64)
	p.number, _ = strconv.ParseUint(number, 10, 64)
	return p
}

func (p position) String() string {
	return strconv.FormatUint(p.index, 10) + "-" + strconv.FormatUint(p.number, 10)
}

func (p position) isBefore(other position) bool {
	return p.index < other.index || p.index == other.index && p.number < other.number
}

type timer struct {
	position
	atMs    int64
	command text
	place   int      // In the heap, so that a cancelled timer is removed at once.
	failure *failure // Nil while it waits.
}

func (t *timer) MarshalJSON() ([]byte, error) {
	saved := []any{t.atMs, t.String(), toWire(t.command)}
	if t.failure != nil {
		saved = append(saved, t.failure)
	}
	return json.Marshal(saved)
}

func (t *timer) UnmarshalJSON(data []byte) error {
	var id string
	err := json.Unmarshal(data, &[]any{&t.atMs, &id, &t.command, &t.failure})
	t.position = positionOf(id)
	return err
}

// timerHeap is for package heap, and for package sort.
type timerHeap []*timer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool {
	return h[i].atMs < h[j].atMs || h[i].atMs == h[j].atMs && h[i].isBefore(h[j].position)
}

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

func (h *timerHeap) Push(added any) {
	added.(*timer).place = len(*h)
	*h = append(*h, added.(*timer))
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	removed := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return removed
}

// savedEffect is an effect as the protocol and the snapshot have it.
type savedEffect struct {
	ID       string          `json:"id"`
	Name     string          `json:"name"`
	TimeMs   int64           `json:"time_ms"`
	Data     json.RawMessage `json:"data"`
	Outcome  *outcome        `json:"outcome,omitempty"` // When it has ended.
	Failure  *failure        `json:"failure,omitempty"` // When Performed has failed.
	position position
}

func (e *savedEffect) public() Effect {
	effect := Effect{ID: e.ID, Name: e.Name, TimeMs: e.TimeMs, Data: append([]byte{}, e.Data...)}
	if e.Outcome != nil && e.Outcome.Error != nil {
		effect.Err = Refused(*e.Outcome.Error)
	} else if e.Outcome != nil && e.Outcome.Result != nil {
		effect.Result = *e.Outcome.Result
	}
	return effect
}

// changes is what one command has set and cancelled. It counts only if the command succeeds.
type changes struct {
	step      *step
	timers    []*timer
	cancelled []position
	effects   []*savedEffect
}

type agenda struct {
	timers         timerHeap
	byPosition     map[position]*timer
	effects        []*savedEffect  // By position.
	failed         map[string]work // By id. It counts for the limits.
	failedOutcomes int
}

func newAgenda() *agenda {
	return &agenda{byPosition: map[position]*timer{}, failed: map[string]work{}}
}

func (a *agenda) commit(c *changes) {
	for _, timer := range c.timers {
		a.byPosition[timer.position] = timer
		heap.Push(&a.timers, timer)
	}
	for _, position := range c.cancelled {
		a.removeTimer(position)
		if a.isFailedTimer(position) {
			a.takeFailed(position.String())
		}
	}
	a.effects = append(a.effects, c.effects...)
}

func (a *agenda) isFailedTimer(p position) bool {
	return len(a.failed) > 0 && a.failed[p.String()].timer != nil
}

// firstDue returns the earliest timer if it is due, and otherwise nil.
func (a *agenda) firstDue(timeMs int64) *timer {
	if len(a.timers) == 0 || a.timers[0].atMs > timeMs {
		return nil
	}
	return a.timers[0]
}

func (a *agenda) removeTimer(p position) {
	if timer := a.byPosition[p]; timer != nil {
		delete(a.byPosition, p)
		heap.Remove(&a.timers, timer.place)
	}
}

func (a *agenda) moveBack(ms int64) {
	for _, timer := range a.timers {
		if timer.atMs -= ms; timer.atMs < 0 {
			timer.atMs = 0
		}
	}
	heap.Init(&a.timers) // Those at 0 can change their order.
}

// reachedLimit returns a refusal if a limit is reached. With changes: if they add to what is full.
func (a *agenda) reachedLimit(c *changes) error {
	failed := ""
	if len(a.failed) > 0 {
		failed = "; failed work counts, too: see `outrigger timers`"
	}
	if len(a.effects)+a.failedOutcomes >= maxEffects && (c == nil || len(c.effects) > 0) {
		return Refused(fmt.Sprintf("%d effects are waiting: see `outrigger effects`%s", maxEffects, failed))
	}
	if len(a.timers)+len(a.failed)-a.failedOutcomes >= maxTimers && (c == nil || a.addsTimers(c)) {
		return Refused(fmt.Sprintf("%d timers are waiting%s", maxTimers, failed))
	}
	return nil
}

func (a *agenda) addsTimers(c *changes) bool {
	added, cancelled := 0, map[position]bool{}
	for _, position := range c.cancelled {
		if !cancelled[position] && (a.byPosition[position] != nil || a.isFailedTimer(position)) {
			added--
		}
		cancelled[position] = true
	}
	for _, timer := range c.timers {
		if !cancelled[timer.position] {
			added++
		}
	}
	return added > 0
}

func (a *agenda) placeOfEffect(from position) int {
	return sort.Search(len(a.effects), func(i int) bool { return !a.effects[i].position.isBefore(from) })
}

func (a *agenda) effectsFrom(from position, limit int) []*savedEffect {
	found := a.effects[a.placeOfEffect(from):]
	if len(found) > limit {
		found = found[:limit]
	}
	return append([]*savedEffect{}, found...)
}

// takeEffect removes an effect and returns it, or nil if it does not wait.
func (a *agenda) takeEffect(id string) *savedEffect {
	place := a.placeOfEffect(positionOf(id))
	if place == len(a.effects) || a.effects[place].ID != id {
		return nil
	}
	taken := a.effects[place]
	copy(a.effects[1:], a.effects[:place]) // Few are older: effects end roughly in their order.
	a.effects[0], a.effects = nil, a.effects[1:]
	return taken
}

// describe adds the fields for an answer.
func (a *agenda) describe(answer map[string]any) {
	if len(a.timers) > 0 {
		answer["wake_at_ms"] = a.timers[0].atMs
	}
	if len(a.effects) > 0 {
		answer["effects"] = len(a.effects)
	}
	if len(a.failed) > 0 {
		answer["failed"] = len(a.failed)
	}
}

// trailer follows the state in a snapshot. After it comes a line of fixed size with its length.
type trailer struct {
	Timers  []*timer       `json:"timers"`
	Effects []*savedEffect `json:"effects"`
}

func lastLine(length int) string { return fmt.Sprintf("%s%20d]\n", trailerStart, length) }

func (a *agenda) appendTrailer(state []byte) []byte {
	if len(a.timers)+len(a.effects)+len(a.failed) == 0 {
		return state
	}
	sort.Sort(a.timers) // A sorted list is a heap, too.
	all := trailer{append([]*timer{}, a.timers...), a.effectsFrom(position{}, len(a.effects))}
	// In a list of its own, an earlier helper file would overlook the failed work.
	for _, w := range a.failedWork(nil) {
		if w.timer != nil {
			all.Timers = append(all.Timers, w.timer)
		} else {
			all.Effects = append(all.Effects, w.effect)
		}
	}
	sort.Slice(all.Effects, func(i, j int) bool { return all.Effects[i].position.isBefore(all.Effects[j].position) })
	content := valid(json.Marshal(all))
	return append(append(append(state, '\n'), content...), "\n"+lastLine(len(content)+2)...)
}

// cutTrailer returns the state in a snapshot, and its agenda.
func cutTrailer(saved []byte) ([]byte, *agenda) {
	agenda, end := newAgenda(), len(saved)-len(lastLine(0))
	if end < 1 || !bytes.HasPrefix(saved[end-1:], []byte("\n"+trailerStart)) {
		return saved, agenda
	}
	var length int
	var content trailer
	must(json.Unmarshal(saved[end:], &[]any{nil, &length}))
	must(json.Unmarshal(saved[end-length:end], &content))
	var waiting changes
	for _, timer := range content.Timers {
		if timer.failure != nil {
			agenda.keep(work{timer: timer})
		} else {
			waiting.timers = append(waiting.timers, timer)
		}
	}
	for _, effect := range content.Effects {
		if effect.position = positionOf(effect.ID); effect.Failure != nil {
			agenda.keep(work{effect: effect})
		} else {
			waiting.effects = append(waiting.effects, effect)
		}
	}
	agenda.commit(&waiting)
	return saved[:end-length], agenda
}
