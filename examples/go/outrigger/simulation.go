// Tests without a cluster.

package outrigger

import (
	"fmt"
	"sync"
	"time"
)

const maxRounds = 1000 // Of timers that set timers, while no time passes.

// Parallel tests share what the package knows about types.
var simulations sync.Mutex

// Simulation runs a machine in a test, by the rules of a cluster. Time passes only in Advance, and no
// effect is carried out. A panic of a command reaches the test. A timer or Performed that fails is a
// panic, too.
//
//	simulation := outrigger.NewSimulation(&Cinema{})
//	simulation.Submit([]byte("hold 7"))
//	simulation.Advance(5 * time.Minute)
//	seat, err := simulation.Query([]byte("7"))
type Simulation struct {
	TimeMs int64 // The cluster's time. You can set it before the first command.

	runner *runner
	index  uint64
}

// NewSimulation returns a simulation that changes this machine, which must be a pointer.
func NewSimulation(machine Machine) *Simulation {
	defer lockSimulations()()
	runner := newRunner(machine, func(warning string, stack []byte) { panic(fmt.Sprintf("%s\n%s", warning, stack)) })
	runner.cluster = "0000000000000000"
	return &Simulation{TimeMs: 1_800_000_000_000, runner: runner}
}

// Submit applies a command and returns its result, as [Client.Submit] does. The error is a [Refused].
func (s *Simulation) Submit(command []byte) ([]byte, error) {
	defer lockSimulations()()
	return asClient(s.runner.applyCommand(s.next(append(text{}, command...), nil)))
}

// Query returns the result of a query, as [Client.Query] does. The error is a [Refused].
func (s *Simulation) Query(query []byte) ([]byte, error) {
	defer lockSimulations()()
	return asClient(s.runner.query(query, s.TimeMs))
}

// Advance lets time pass, and fires each timer at its own time. It panics if timers are set again and
// again without a delay.
func (s *Simulation) Advance(delay time.Duration) {
	defer lockSimulations()()
	endMs, olderIndex, rounds := s.TimeMs+toMs(delay), s.index, 0
	for timer := s.runner.agenda.firstDue(endMs); timer != nil; timer = s.runner.agenda.firstDue(endMs) {
		if timer.atMs > s.TimeMs {
			s.TimeMs, olderIndex, rounds = timer.atMs, s.index, 0
		}
		if timer.index > olderIndex {
			rounds++
		}
		require(rounds <= maxRounds, "time cannot pass: timers such as %.100q are set again and again without a delay", timer.command)
		s.runner.applyEvent(s.next(nil, &event{}))
	}
	s.TimeMs = endMs
}

// Effects returns the effects that wait, oldest first.
func (s *Simulation) Effects() (effects []Effect) {
	defer lockSimulations()()
	for _, effect := range s.runner.agenda.effects {
		effects = append(effects, effect.public())
	}
	return effects
}

// Finish ends an effect and calls Performed. Without an error, the effect is done, and Perform has
// returned this result. With an error, Perform has given up.
func (s *Simulation) Finish(effect Effect, result any, err error) {
	defer lockSimulations()()
	outcome := &event{Effect: effect.ID}
	if err == nil {
		outcome.Result, err = toOutcome(result)
	}
	if err != nil {
		reason := text(err.Error())
		outcome.Error = &reason
	}
	s.runner.applyEvent(s.next(nil, outcome))
}

// Restart saves the state, timers and effects, and loads them again. It panics if they cannot be saved.
func (s *Simulation) Restart() {
	defer lockSimulations()()
	s.runner.load(valid(s.runner.save()))
}

func (s *Simulation) next(command text, event *event) *logEntry {
	s.index++
	return &logEntry{Index: s.index, TimeMs: s.TimeMs, Command: command, Event: event}
}

func lockSimulations() (unlock func()) {
	simulations.Lock()
	return simulations.Unlock
}

func asClient(result []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, Refused(err.Error())
	}
	return append([]byte{}, result...), nil
}
