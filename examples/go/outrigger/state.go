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
	copy  []any
	found *inspection // Of the state that was copied.
}

func (g *guard) remember() {
	g.copy = nil
	if !hasInterfaces { // Then describe has checked everything.
		return
	}
	if found := inspect(g.state, smallStateValues); found.left >= 0 && found.err == nil {
		g.copy, g.found = toTable(g.state, found), found
	}
}

func (g *guard) check() (err error) {
	before := g.copy
	if g.remember(); before != nil && g.copy == nil {
		if err = inspect(g.state, math.MaxInt).err; err != nil {
			if loss := g.found.loss(); loss != "" {
				fmt.Fprintln(os.Stderr, "warning: the undo of a command is not exact:", loss)
			}
			fromTable(g.state, before)
			g.remember()
		}
	}
	return err
}

// save writes plain JSON if that is exact, and otherwise a table.
func save(state reflect.Value, file string) (err error) {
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
	saved, err := json.Marshal(value)
	must(err)
	return os.WriteFile(file, append([]byte(header), saved...), 0o600)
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
