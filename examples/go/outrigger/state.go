// Saves and loads the state, and undoes a command that would prevent that.

package outrigger

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"reflect"
)

const (
	smallStateValues = 200                    // Must be the same on all nodes.
	maxJSONDepth     = 1000                   // Package json writes any depth, but reads only 10,000 levels.
	tableHeader      = "\"outrigger-go-1\"\n" // A reader that expects plain JSON fails after this line.
)

// guard undoes a command that makes a small state impossible to save. That needs a copy for each
// command, which is too slow for a large state. Only the state decides whether there is a copy, so
// all nodes refuse the same commands.
type guard struct {
	state reflect.Value
	last  *stateCopy // After the last command. Nil if there is none.
}

type stateCopy struct {
	rows  []any
	found *inspection
}

// copy returns nil if the state has more values than the limit, or cannot be undone.
func (g *guard) copy(limit int) *stateCopy {
	if g.last != nil {
		return g.last
	}
	if found := inspect(g.state, limit); found.left >= 0 && found.err == nil {
		return &stateCopy{toTable(g.state, found), found}
	}
	return nil
}

func (g *guard) remember() {
	if g.last = nil; hasInterfaces { // Otherwise describe has checked everything.
		g.last = g.copy(smallStateValues)
	}
}

// check is called after each command. If it undoes the command, it returns the reason.
func (g *guard) check() (err error) {
	before := g.last
	if g.remember(); before != nil && g.last == nil {
		if err = inspect(g.state, math.MaxInt).err; err != nil {
			g.undo(before)
		}
	}
	return err
}

func (g *guard) undo(before *stateCopy) {
	if loss := before.found.loss(); loss != "" {
		fmt.Fprintln(os.Stderr, "warning: the undo of a command is not exact:", loss)
	}
	fromTable(g.state, before.rows)
	g.remember()
}

// save returns plain JSON if that is exact, and otherwise a table.
func save(state reflect.Value) (saved []byte, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%v", reason)
		}
	}()
	found := inspect(state, math.MaxInt)
	must(found.err)
	if loss := found.loss(); loss != "" {
		fmt.Fprintln(os.Stderr, "warning: the snapshot is not exact:", loss)
	}
	header, value := "", state.Addr().Interface()
	if !found.isJSON {
		header, value = tableHeader, toTable(state, found)
	}
	return append([]byte(header), valid(json.Marshal(value))...), nil
}

func load(state reflect.Value, saved []byte) {
	if bytes.HasPrefix(saved, []byte(tableHeader)) {
		var rows []any
		must(json.Unmarshal(saved[len(tableHeader):], &rows))
		fromTable(state, rows)
		return
	}
	state.Set(reflect.Zero(state.Type())) // Unmarshal keeps the old entries of a map.
	must(json.Unmarshal(saved, state.Addr().Interface()))
}
