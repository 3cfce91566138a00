// Package outrigger replicates a Go program. Copy this file into a directory "outrigger" of your
// module. It needs Go 1.18 or newer, and no other package.
//
//   - [Run] makes your program the replicated state machine; see docs/machine-protocol.md.
//   - [Client] sends commands and queries to the cluster; see docs/http.md.
package outrigger

import (
	"bytes"
	"context"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"log"
	"math"
	"math/rand"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"reflect"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

// Refused means that the command was not applied, and will not be. The text is the reason.
type Refused string

// Committed means that the command is in the log, but its result is not available. Do not send the
// command again. If it breaks the program, an operator can still skip it.
type Committed string

// Unknown means that the command may have been applied, or may be applied later. Read the data to
// find out.
type Unknown string

func (e Refused) Error() string   { return string(e) }
func (e Committed) Error() string { return "committed, without a result: " + string(e) }
func (e Unknown) Error() string   { return "unknown outcome: " + string(e) }

// ---- The state machine ----

// Machine is a replicated state machine. Its fields are its state. They are saved and restored for
// you, so all of them must be exported, and none may be a func or a channel. Values are restored
// exactly, also a pointer, map or slice that the state holds twice. The exceptions: slices lose
// their capacity, and slices that overlap in part become copies. For values in interfaces, see
// [Register]. For your own format, implement json.Marshaler and json.Unmarshaler.
//
// All nodes must get the same state and the same results. So do not use the clock, package-level
// random numbers, or the order of a map; the entry has a time and random numbers.
//
// A result is a string, bytes, or any value for json.Marshal.
type Machine interface {
	// Apply changes the state. An error refuses the command, which must not have changed the state.
	// A panic ends the program; for a bad command, this happens on every node.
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
	defer func() {
		if reason := recover(); reason != nil {
			fmt.Fprintf(os.Stderr, "%s\npanic: %v\n", debug.Stack(), reason)
			os.Exit(1)
		}
	}()
	requests, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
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
			answer["max_line_bytes"] = 16 << 20
		case "apply":
			results := make([]any, len(request.Entries))
			for i := range request.Entries {
				entry := &request.Entries[i]
				entry.cluster = cluster
				results[i] = encode(machine.Apply(entry.Command, &entry.Entry))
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

func must(err error) {
	if err != nil {
		panic(err)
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

// ---- The types of the state ----

// Register allows the types of these values in interfaces of the state, such as a field of type any.
// Call it before [Run]. Basic types and the types of the state's fields are always allowed. So are
// pointers, arrays, slices and maps of allowed types.
//
// A command that stores another type is undone and refused. In a state of more than 200 values, or
// with a value in its own format, snapshots fail instead.
func Register(values ...any) {
	for _, value := range values {
		t := reflect.TypeOf(value)
		describe(t)
		typesByName[t.String()] = t
	}
}

// description says how the values of a type are saved.
type description struct {
	hasOwnFormat bool // Its methods write or read it.
	needsAddress bool // Package json finds its methods only through a pointer.
	isNeverJSON  bool // Package json can change any value of it.
	hasPointers  bool // The state can have a pointer to a value of it.
	fields       []field
}

type field struct {
	name       string
	omitsEmpty bool
}

var (
	timeType     = reflect.TypeOf(time.Time{})
	descriptions = map[reflect.Type]*description{
		timeType:                          {},
		reflect.TypeOf(json.Number("")):   {isNeverJSON: true},
		reflect.TypeOf(json.RawMessage{}): {isNeverJSON: true},
	}
	typesByName   = map[string]reflect.Type{"interface {}": typeOf[any]()}
	hasInterfaces bool
)

func typeOf[T any]() reflect.Type { return reflect.TypeOf((*T)(nil)).Elem() }

func marshals(t reflect.Type) bool {
	return t.Implements(typeOf[json.Marshaler]()) || t.Implements(typeOf[encoding.TextMarshaler]())
}

func unmarshals(t reflect.Type) bool {
	return t.Implements(typeOf[json.Unmarshaler]()) || t.Implements(typeOf[encoding.TextUnmarshaler]())
}

// describe panics if the type, or a part of it, cannot be saved.
func describe(t reflect.Type) *description {
	if known := descriptions[t]; known != nil {
		return known
	}
	d, pointer := &description{}, reflect.PointerTo(t)
	descriptions[t] = d
	if typesByName[t.String()] == nil {
		typesByName[t.String()] = t
	}
	d.hasOwnFormat = unmarshals(pointer) || marshals(pointer) && hiddenField(t) != ""
	d.hasOwnFormat = d.hasOwnFormat && !inheritsFormat(t)
	d.isNeverJSON = marshals(pointer) && !d.hasOwnFormat
	d.needsAddress = marshals(pointer) && !marshals(t)
	if d.hasOwnFormat && marshals(pointer) {
		return d
	}
	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.UnsafePointer:
		panic(fmt.Sprintf("the state has a %s, which cannot be saved; keep it outside of the machine", t))
	case reflect.Interface:
		hasInterfaces = true
	case reflect.Pointer:
		describe(t.Elem()).hasPointers = true
	case reflect.Array, reflect.Slice:
		describe(t.Elem())
	case reflect.Map:
		describe(t.Elem())
		key := reflect.Zero(t.Key())
		if describe(t.Key()).hasOwnFormat || key.Kind() != reflect.String && !key.CanInt() && !key.CanUint() {
			d.isNeverJSON = true
		}
	case reflect.Struct:
		if name := hiddenField(t); name != "" {
			panic(fmt.Sprintf("the field %s of %s would not be saved; export it", name, t))
		}
		d.isNeverJSON = d.isNeverJSON || !hasDistinctNames(t, map[string]bool{})
		taken := map[string]bool{}
		for i := 0; i < t.NumField(); i++ {
			describe(t.Field(i).Type)
			name := jsonName(t.Field(i))
			if taken[name] {
				name += "," + t.Field(i).Name
			}
			taken[name] = true
			d.fields = append(d.fields, field{name, strings.Contains(t.Field(i).Tag.Get("json"), ",omit")})
		}
	}
	return d
}

// hiddenField returns the name of a field that cannot be restored, if there is one.
func hiddenField(t reflect.Type) string {
	for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
		f := t.Field(i)
		isOpen := f.Anonymous && f.Type.Kind() == reflect.Struct && !marshals(reflect.PointerTo(f.Type))
		if !isOpen && !f.IsExported() || f.Tag.Get("json") == "-" {
			return f.Name
		}
		if isOpen && hiddenField(f.Type) != "" {
			return f.Name + "." + hiddenField(f.Type)
		}
	}
	return ""
}

// inheritsFormat reports whether the method of an embedded field, such as a time.Time, writes the
// whole struct. It would leave out the other fields.
func inheritsFormat(t reflect.Type) bool {
	defer func() { _ = recover() }() // A method need not work for the zero value.
	for i := 0; t.Kind() == reflect.Struct && t.NumField() > 1 && i < t.NumField(); i++ {
		if f := t.Field(i); f.Anonymous {
			outer := reflect.New(t)
			inner := addressOf(outer.Elem().Field(i))
			if f.Type.Kind() == reflect.Pointer {
				inner = inner.Elem()
				inner.Set(reflect.New(f.Type.Elem()))
			}
			whole, _ := json.Marshal(outer.Interface())
			part, _ := json.Marshal(inner.Interface())
			if marshals(inner.Type()) && bytes.Equal(whole, part) {
				return true
			}
		}
	}
	return false
}

// addressOf also works for an embedded struct whose type is not exported.
func addressOf(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer())
}

func jsonName(f reflect.StructField) string {
	if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
		return name
	}
	return f.Name
}

// hasDistinctNames reports whether all fields, with those of embedded structs, fit into one object.
func hasDistinctNames(t reflect.Type, taken map[string]bool) bool {
	for i := 0; i < t.NumField(); i++ {
		f := t.Field(i)
		if taken[jsonName(f)] || f.Anonymous && (f.Type.Kind() != reflect.Struct || !hasDistinctNames(f.Type, taken)) {
			return false
		}
		taken[jsonName(f)] = true
	}
	return true
}

// typeNamed returns the allowed type with this name, or nil.
func typeNamed(name string) reflect.Type {
	if known := typesByName[name]; known != nil {
		return known
	}
	if strings.HasPrefix(name, "*") {
		if element := typeNamed(name[1:]); element != nil {
			return reflect.PointerTo(element)
		}
		return nil
	}
	for i := range name { // The key of a map can have brackets, too.
		if name[i] != ']' {
			continue
		}
		kind, inside, _ := strings.Cut(name[:i], "[")
		element := typeNamed(name[i+1:])
		switch length, err := strconv.Atoi(inside); {
		case element == nil:
		case kind == "" && inside == "":
			return reflect.SliceOf(element)
		case kind == "" && err == nil:
			return reflect.ArrayOf(length, element)
		case kind == "map" && typeNamed(inside) != nil:
			return reflect.MapOf(typeNamed(inside), element)
		}
	}
	return nil
}

// ---- Saving the state ----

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
}

func (g *guard) remember() {
	g.copy = nil
	if !hasInterfaces { // Then describe has checked everything.
		return
	}
	if found := inspect(g.state, smallStateValues); found.left >= 0 && found.err == nil {
		g.copy = toTable(g.state, found)
	}
}

func (g *guard) check() (err error) {
	before := g.copy
	if g.remember(); before != nil && g.copy == nil {
		if err = inspect(g.state, math.MaxInt).err; err != nil {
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

// object identifies what a pointer, map or slice refers to.
type object struct {
	address uintptr
	length  int // Of a slice. -1 for a pointer, -2 for a map.
	element reflect.Type
}

// objectOf also reports whether sharing the object has any effect.
func objectOf(v reflect.Value) (object, bool) {
	o := object{v.Pointer(), -1, v.Type().Elem()}
	if v.Kind() == reflect.Map {
		o.length = -2
		return o, true
	} else if v.Kind() == reflect.Slice {
		o.length = v.Len()
	}
	return o, o.length != 0 && o.element.Size() > 0
}

// inspection is what a walk through the state has found. The order of maps does not change it.
type inspection struct {
	isJSON    bool
	err       error
	isLimited bool
	left      int             // Negative if the state has more values than the limit.
	isPart    map[object]bool // All objects. True for a field or an element with a pointer to it.
	parts     []object
	changed   reflect.Type // A type that must be written as JSON, although that is not exact.
}

func inspect(state reflect.Value, limit int) *inspection {
	s := &inspection{isJSON: true, isLimited: limit < math.MaxInt, left: limit, isPart: map[object]bool{}}
	described := len(descriptions)
	if s.visit(state.Addr(), 0); len(descriptions) > described {
		return inspect(state, limit) // An interface had a new type, which can change hasPointers.
	}
	for _, part := range s.parts {
		if _, hasPointer := s.isPart[part]; hasPointer {
			s.isPart[part], s.isJSON = true, false
		}
	}
	return s
}

func (s *inspection) jsonNeeds(condition bool) { s.isJSON = s.isJSON && condition }

func (s *inspection) visit(v reflect.Value, depth int) {
	d := describe(v.Type())
	if s.left--; s.left < 0 || d.hasOwnFormat && s.isLimited { // The size of that is unknown.
		s.left = -1
		return
	}
	if !d.hasOwnFormat {
		s.visitContent(v, d, depth+1)
		return
	}
	s.jsonNeeds(v.CanAddr() || !d.needsAddress)
	if !marshals(reflect.PointerTo(v.Type())) {
		wasJSON, err := s.isJSON, s.err
		s.isJSON = true
		if s.visitContent(v, d, depth+1); !s.isJSON {
			s.changed = v.Type()
		}
		s.isJSON, s.err = wasJSON, err
	}
}

func (s *inspection) visitContent(v reflect.Value, d *description, depth int) {
	s.jsonNeeds(!d.isNeverJSON && depth < maxJSONDepth && !v.CanComplex())
	if isNil(v) {
		return
	}
	if isReference(v) {
		if o, canShare := objectOf(v); canShare {
			count := len(s.isPart)
			s.isPart[o] = false
			isShared := len(s.isPart) == count
			s.jsonNeeds(!isShared)
			// A shared slice counts twice, because its capacity can decide whether it is shared.
			if isShared && !(s.isLimited && v.Kind() == reflect.Slice) {
				return
			}
		}
	}
	switch kind := v.Kind(); {
	case v.Type() == timeType:
		t := v.Interface().(time.Time)
		s.jsonNeeds(t.Location() == time.UTC && t.Year() >= 0 && t.Year() <= 9999)
	case kind == reflect.String || isBytes(v):
		s.left -= v.Len() / 100
		s.jsonNeeds(s.left < 0 || kind != reflect.String || utf8.ValidString(v.String()))
	case v.CanFloat():
		s.jsonNeeds(!math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0))
	case kind == reflect.Pointer:
		s.jsonNeeds(!isNil(v.Elem()))
		s.visit(v.Elem(), depth)
	case kind == reflect.Interface:
		s.visitInterface(v.Elem(), depth)
	case kind == reflect.Map && v.Len() > s.left:
		s.left = -1
	case kind == reflect.Map:
		for entries := v.MapRange(); s.left >= 0 && entries.Next(); {
			s.visit(entries.Key(), depth)
			s.visit(entries.Value(), depth)
		}
	case kind == reflect.Array || kind == reflect.Slice:
		for i := 0; s.left >= 0 && i < v.Len(); i++ {
			s.visitPart(v.Index(i), depth)
		}
	case kind == reflect.Struct:
		for i, field := range d.fields {
			s.jsonNeeds(!field.omitsEmpty || !isEmptyButNotZero(v.Field(i)))
			s.visitPart(v.Field(i), depth)
		}
	}
}

func (s *inspection) visitPart(v reflect.Value, depth int) {
	if v.CanAddr() && (v.Kind() == reflect.Array || describe(v.Type()).hasPointers) {
		s.parts = append(s.parts, object{v.UnsafeAddr(), -1, v.Type()})
	}
	s.visit(v, depth)
}

func (s *inspection) visitInterface(content reflect.Value, depth int) {
	switch content.Interface().(type) {
	case bool, float64, string, []any, map[string]any:
		s.jsonNeeds(!isNil(content))
		s.visit(content, depth)
		return
	}
	s.isJSON = false
	if typeNamed(content.Type().String()) == content.Type() {
		s.visit(content, depth)
		return
	}
	err := fmt.Errorf("%s in an interface of the state cannot be saved: see outrigger.Register", content.Type())
	if s.err == nil || err.Error() < s.err.Error() {
		s.err = err
	}
}

// loss describes what a restore would change, if anything. It is no error: it may not matter to the
// program, and an overlap depends on capacities, which are not the same on all nodes.
func (s *inspection) loss() string {
	if s.changed != nil {
		return fmt.Sprintf("JSON changes a part of %s, which has a method to unmarshal but none to marshal", s.changed)
	}
	var slices []object
	for o := range s.isPart {
		if o.length > 0 {
			slices = append(slices, o)
		}
	}
	arrays := map[object]bool{}
	for _, o := range s.parts {
		if o.element.Kind() == reflect.Array && !arrays[o] {
			arrays[o] = true
			slices = append(slices, object{o.address, o.element.Len(), o.element.Elem()})
		}
	}
	sort.Slice(slices, func(i, j int) bool { return slices[i].address < slices[j].address })
	ends := map[reflect.Type]uintptr{}
	for _, o := range slices {
		if o.address < ends[o.element] {
			return fmt.Sprintf("two slices of %s overlap, and will be copies after a restore", o.element)
		}
		ends[o.element] = o.address + uintptr(o.length)*o.element.Size()
	}
	return ""
}

func isReference(v reflect.Value) bool {
	return v.Kind() == reflect.Pointer || v.Kind() == reflect.Map || v.Kind() == reflect.Slice
}

func isNil(v reflect.Value) bool {
	return (isReference(v) || v.Kind() == reflect.Interface) && v.IsNil()
}

func isBytes(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem() == typeOf[byte]()
}

func isEmptyButNotZero(v reflect.Value) bool {
	if v.Kind() == reflect.Map || v.Kind() == reflect.Slice {
		return v.Len() == 0 && !v.IsNil()
	}
	return v.CanFloat() && v.Float() == 0 && math.Signbit(v.Float())
}

// toTable returns a row for each object. The first row is the state. In the rows:
//
//   - A pointer, map or slice is the number of its row.
//   - A field or element with a pointer to it is {",here": row}. That pointer is [row].
//   - An interface is [type, value]. A value in its own format is {",json": text}.
//   - Numbers are text. A string that is not UTF-8 is [base64].
func toTable(state reflect.Value, found *inspection) []any {
	w := tableWriter{isPart: found.isPart, numbers: map[object]float64{}}
	w.row(state.Addr())
	return w.rows
}

type tableWriter struct {
	isPart  map[object]bool
	numbers map[object]float64
	rows    []any
}

func (w *tableWriter) row(v reflect.Value) float64 {
	o, canShare := objectOf(v)
	if number, isWritten := w.numbers[o]; isWritten && canShare {
		return number
	}
	number := len(w.rows)
	w.numbers[o], w.rows = float64(number), append(w.rows, nil)
	content := w.content(v)
	w.rows[number] = content
	return float64(number)
}

func (w *tableWriter) content(v reflect.Value) any {
	cells := []any{}
	switch {
	case v.Kind() == reflect.Pointer:
		return w.cell(v.Elem())
	case isBytes(v):
		return base64.StdEncoding.EncodeToString(v.Bytes())
	case v.Kind() == reflect.Map: // Sorted, so that equal states give equal tables.
		type pair struct {
			order      string
			key, value reflect.Value
		}
		pairs := make([]*pair, 0, v.Len())
		for entries := v.MapRange(); entries.Next(); {
			key := entries.Key()
			pairs = append(pairs, &pair{fmt.Sprintf("%#v %[1]T", key.Interface()), key, entries.Value()})
		}
		sort.Slice(pairs, func(i, j int) bool { return pairs[i].order < pairs[j].order })
		for _, pair := range pairs {
			cells = append(cells, w.cell(pair.key), w.cell(pair.value))
		}
	default:
		for i := 0; i < v.Len(); i++ {
			cells = append(cells, w.part(v.Index(i)))
		}
	}
	return cells
}

func (w *tableWriter) part(v reflect.Value) any {
	if v.CanAddr() && describe(v.Type()).hasPointers && w.isPart[object{v.UnsafeAddr(), -1, v.Type()}] {
		return map[string]any{",here": w.row(v.Addr())}
	}
	return w.cell(v)
}

func (w *tableWriter) cell(v reflect.Value) any {
	switch d, kind := describe(v.Type()), v.Kind(); {
	case d.hasOwnFormat:
		pointer := reflect.New(v.Type())
		pointer.Elem().Set(v)
		written, err := json.Marshal(pointer.Interface())
		must(err)
		return map[string]any{",json": string(written)}
	case isNil(v):
		return nil
	case isReference(v):
		if o, _ := objectOf(v); w.isPart[o] {
			return []any{w.row(v)}
		}
		return w.row(v)
	case v.Type() == timeType:
		return timeToText(v.Interface().(time.Time))
	case kind == reflect.Interface:
		return []any{v.Elem().Type().String(), w.cell(v.Elem())}
	case kind == reflect.Array:
		return w.content(v)
	case kind == reflect.Struct:
		cells := map[string]any{}
		for i, field := range d.fields {
			cells[field.name] = w.part(v.Field(i))
		}
		return cells
	case kind == reflect.String && !utf8.ValidString(v.String()):
		return []any{base64.StdEncoding.EncodeToString([]byte(v.String()))}
	case kind == reflect.String:
		return v.String()
	case kind == reflect.Bool:
		return v.Bool()
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10)
	case v.CanFloat():
		return fmt.Sprint(v.Float())
	}
	return fmt.Sprint(v.Complex())
}

// fromTable replaces the state. Like package json, it ignores fields that the state does not have.
func fromTable(state reflect.Value, rows []any) {
	r := tableReader{rows: rows, objects: make([]reflect.Value, len(rows))}
	r.objects[0] = state.Addr()
	state.Set(reflect.Zero(state.Type()))
	r.cell(state, rows[0])
	for i := 0; i < len(r.links); i++ { // A link can add more.
		r.links[i]()
	}
	for _, set := range r.copies {
		set()
	}
}

type tableReader struct {
	rows    []any
	objects []reflect.Value
	links   []func() // Set the pointers to fields and elements, when all of these exist.
	copies  []func() // Put values into maps and interfaces, when their pointers are set.
}

func (r *tableReader) row(v reflect.Value, cell any) {
	number, t := int(cell.(float64)), v.Type()
	if r.objects[number].IsValid() {
		v.Set(r.objects[number].Convert(t))
		return
	}
	r.objects[number] = v
	switch row := r.rows[number]; {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		r.cell(v.Elem(), row)
	case isBytes(v):
		v.SetBytes(valid(base64.StdEncoding.DecodeString(row.(string))))
	case v.Kind() == reflect.Slice:
		cells := row.([]any)
		v.Set(reflect.MakeSlice(t, len(cells), len(cells)))
		r.elements(v, cells)
	default:
		v.Set(reflect.MakeMap(t))
		for cells := row.([]any); len(cells) > 0; cells = cells[2:] {
			key, value := r.value(t.Key(), cells[0]), r.value(t.Elem(), cells[1])
			r.copies = append(r.copies, func() { v.SetMapIndex(key, value) })
		}
	}
}

func (r *tableReader) elements(v reflect.Value, cells []any) {
	for i, cell := range cells {
		r.cell(v.Index(i), cell)
	}
}

func (r *tableReader) value(t reflect.Type, cell any) reflect.Value {
	v := reflect.New(t).Elem()
	r.cell(v, cell)
	return v
}

func (r *tableReader) cell(v reflect.Value, cell any) {
	fields, _ := cell.(map[string]any)
	list, isList := cell.([]any)
	switch t, kind := v.Type(), v.Kind(); {
	case cell == nil:
	case fields[",here"] != nil:
		number := int(fields[",here"].(float64))
		r.objects[number] = addressOf(v)
		r.cell(v, r.rows[number])
	case fields[",json"] != nil:
		must(json.Unmarshal([]byte(fields[",json"].(string)), v.Addr().Interface()))
	case describe(t).hasOwnFormat:
		panic(fmt.Sprintf("%s has its own format, but had none when the snapshot was taken", t))
	case isReference(v) && isList:
		r.links = append(r.links, func() { r.row(v, list[0]) })
	case isReference(v):
		r.row(v, cell)
	case t == timeType:
		v.Set(reflect.ValueOf(timeFromText(cell.(string))))
	case kind == reflect.Interface:
		if t = typeNamed(list[0].(string)); t == nil {
			panic(fmt.Sprintf("the snapshot has a %s: pass one to outrigger.Register", list[0]))
		}
		content := r.value(t, list[1])
		r.copies = append(r.copies, func() { v.Set(content) })
	case kind == reflect.Array:
		r.elements(v, cell.([]any))
	case kind == reflect.Struct:
		for i, field := range describe(t).fields {
			r.cell(v.Field(i), cell.(map[string]any)[field.name])
		}
	case kind == reflect.String && isList:
		v.SetString(string(valid(base64.StdEncoding.DecodeString(list[0].(string)))))
	case kind == reflect.String:
		v.SetString(cell.(string))
	case kind == reflect.Bool:
		v.SetBool(cell.(bool))
	case v.CanInt():
		v.SetInt(valid(strconv.ParseInt(cell.(string), 10, t.Bits())))
	case v.CanUint():
		v.SetUint(valid(strconv.ParseUint(cell.(string), 10, t.Bits())))
	case v.CanFloat():
		v.SetFloat(valid(strconv.ParseFloat(cell.(string), 64)))
	default:
		v.SetComplex(valid(strconv.ParseComplex(cell.(string), 128)))
	}
}

func valid[T any](value T, err error) T {
	must(err)
	return value
}

// timeToText keeps the location. JSON keeps only its offset, which changes with summer time.
func timeToText(t time.Time) string {
	_, offset := t.Zone()
	location := t.Location().String()
	if t.Location() == time.Local {
		offset, location = 0, "Local"
	}
	return fmt.Sprintf("%d %d %d %q", t.Unix(), t.Nanosecond(), offset, location)
}

var locations = map[string]*time.Location{"": nil}

func timeFromText(text string) time.Time {
	var seconds, nanoseconds int64
	offset, name := 0, ""
	valid(fmt.Sscanf(text, "%d %d %d %q", &seconds, &nanoseconds, &offset, &name))
	if _, isLoaded := locations[name]; !isLoaded {
		locations[name], _ = time.LoadLocation(name) // A fixed zone can have any name.
	}
	t := time.Unix(seconds, nanoseconds)
	if location := locations[name]; location != nil {
		if _, found := t.In(location).Zone(); found == offset || location == time.Local {
			return t.In(location)
		}
	}
	return t.In(time.FixedZone(name, offset))
}

// ---- The client ----

// Client sends commands and queries to the cluster. It repeats a request until it has an answer, but
// a command is never applied twice. The zero value is ready to use. Create one client and keep it;
// goroutines can share it.
type Client struct {
	// Each is host:port or a URL, such as https://user:password@proxy/path, or several with commas.
	// Default: the local cluster.
	Nodes   []string
	Timeout time.Duration // Limit for a call, with all its retries. Default: 10 s.
	Token   string        // Nodes on other machines need it, and HTTPS.

	node  uint32 // Counts up when a node does not answer.
	mutex sync.Mutex
	idle  []session // Sessions without a command in progress.
	owner *Client   // Of the sessions. A copy of the client must not use them.
}

const (
	maxBodyBytes   = 1 << 20
	largeBodyBytes = 64 << 10
	manyClients    = 100
)

var clients uint64 // Those that have submitted a command.

// All clients share it. Unlike http.DefaultClient, it uses no proxy and follows no redirect.
var transport = &http.Transport{
	MaxConnsPerHost:       256,
	MaxIdleConnsPerHost:   256,
	IdleConnTimeout:       20 * time.Second,
	ExpectContinueTimeout: 500 * time.Millisecond,
	TLSHandshakeTimeout:   10 * time.Second,
	DialContext:           (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
}

type session struct {
	ID       string `json:"session"`
	TTLMs    int64  `json:"ttl_ms"`
	sequence uint64
	usedAt   time.Time
}

// Submit submits a command and returns its result. The error is [Refused], [Committed] or [Unknown].
func (c *Client) Submit(command []byte) ([]byte, error) {
	if err := checkSize(command); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(c.timeout())
	for {
		session, err := c.takeSession(deadline)
		if err != nil {
			return nil, Refused("not sent, no session was opened: " + err.Error())
		}
		session.sequence++
		sequence := strconv.FormatUint(session.sequence, 10)
		reply := c.send("submit", command, deadline, http.Header{
			"Outrigger-Session":     {session.ID},
			"Outrigger-Sequence":    {sequence},
			"Outrigger-Acked-Below": {sequence},
		})
		c.mutex.Lock()
		if reply.needsSession {
			c.idle = nil // The others are older.
		} else if reply.outcome != "unknown" && reply.status != 409 {
			session.usedAt = time.Now()
			c.idle = append(c.idle, session)
		}
		c.mutex.Unlock()
		if !reply.needsSession || session.sequence == 1 {
			return reply.unpack()
		}
	}
}

// Query sends a query and returns its result. The error is [Refused], or [Unknown] if no node
// answered. You can always repeat a query.
func (c *Client) Query(query []byte) ([]byte, error) {
	if err := checkSize(query); err != nil {
		return nil, err
	}
	reply := c.send("query", query, time.Now().Add(c.timeout()), nil)
	if !reply.isFinal {
		reply.outcome = "unknown"
	}
	return reply.unpack()
}

func checkSize(body []byte) error {
	if len(body) > maxBodyBytes {
		return Refused(fmt.Sprintf("too large: %d bytes; the limit is %d", len(body), maxBodyBytes))
	}
	return nil
}

func (c *Client) timeout() time.Duration {
	if c.Timeout > 0 {
		return c.Timeout
	}
	return 10 * time.Second
}

// takeSession returns a session for one command. Each command in progress has its own session, so
// that commands do not wait for each other.
func (c *Client) takeSession(deadline time.Time) (taken session, err error) {
	c.mutex.Lock()
	if c.owner != c {
		c.owner, c.idle = c, nil
		if atomic.AddUint64(&clients, 1) == manyClients {
			log.Printf("%d Outrigger clients have each opened a session: create one Client and keep it", manyClients)
		}
	}
	if last := len(c.idle) - 1; last >= 0 {
		taken, c.idle = c.idle[last], c.idle[:last]
	}
	c.mutex.Unlock()
	// An older session may have expired.
	if time.Since(taken.usedAt).Milliseconds() < taken.TTLMs/2 {
		return taken, nil
	}
	opened := c.send("sessions", nil, deadline, nil)
	if opened.outcome != "" {
		return session{}, errors.New(opened.detail)
	}
	taken = session{}
	if json.Unmarshal(opened.result, &taken) != nil || taken.ID == "" {
		return session{}, errors.New("not an Outrigger node")
	}
	return taken, nil
}

func (c *Client) endpoints() (urls []url.URL, err error) {
	nodes := strings.Join(c.Nodes, ",")
	if len(c.Nodes) == 0 {
		nodes = "127.0.0.1:6003,127.0.0.1:6013,127.0.0.1:6023"
	}
	for _, node := range strings.Split(nodes, ",") {
		if node = strings.TrimSpace(node); node == "" {
			continue
		}
		shown := node[strings.LastIndex(node, "@")+1:] // Without the password.
		if !strings.Contains(node, "://") {
			node = "http://" + node
		}
		u, err := url.Parse(node)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
			u.RawQuery+u.Fragment != "" || strings.Contains(u.Path, "@") {
			return nil, fmt.Errorf("invalid endpoint %q: use host:port or http://host:port", shown)
		}
		urls = append(urls, *u)
	}
	if urls == nil {
		return nil, errors.New("no endpoints: name at least one node, as host:port")
	}
	return urls, nil
}

type reply struct {
	result       []byte
	outcome      string // Empty if there is a result.
	detail       string
	status       int // 0 unless a node answered.
	isFinal      bool
	isRejected   bool // By a proxy. Another endpoint may work.
	needsSession bool // The session has expired, and no attempt was applied.
}

func (r reply) unpack() ([]byte, error) {
	switch r.outcome {
	case "":
		return r.result, nil
	case "refused":
		return nil, Refused(r.detail)
	case "committed", "applied":
		return nil, Committed(r.detail)
	}
	return nil, Unknown(r.detail)
}

// send sends the same request to one node after another until the answer is final.
func (c *Client) send(route string, body []byte, deadline time.Time, session http.Header) reply {
	urls, err := c.endpoints()
	if err != nil {
		return reply{outcome: "refused", detail: err.Error(), isFinal: true}
	}
	body = append([]byte{}, body...)   // The transport can read it after the call has returned.
	limit := c.timeout() / 4           // So that a silent node does not use it all.
	known := reply{outcome: "refused"} // The outcome of the attempts so far.
	pause, rejections := 25*time.Millisecond, 0
	for {
		node := atomic.LoadUint32(&c.node)
		last := c.post(urls[node%uint32(len(urls))], route, body, session, limit)
		switch last.status {
		case 200, 201, 204, 413, 422: // These hold for earlier attempts, too.
			return last
		}
		last.needsSession = last.status == 410 && known.outcome == "refused"
		if known.outcome == "refused" || last.outcome != "refused" && known.outcome != "committed" {
			known = last
		}
		if last.isRejected {
			rejections++
		}
		if last.isFinal = last.isFinal || rejections == len(urls); last.isFinal {
			if session != nil {
				last.outcome = known.outcome
			}
			return last
		}
		atomic.CompareAndSwapUint32(&c.node, node, node+1)
		if time.Until(deadline) < pause+limit {
			return known
		}
		time.Sleep(pause)
		if pause < time.Second {
			pause *= 2
		}
	}
}

// post sends a request once. The reply tells the outcome of this attempt.
func (c *Client) post(node url.URL, route string, body []byte, session http.Header, limit time.Duration) reply {
	var connections uint32
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { atomic.AddUint32(&connections, 1) }}
	fail := func(err error) reply {
		failed := reply{outcome: "unknown", detail: fmt.Sprintf("%s: %v", node.Host, err)}
		if atomic.LoadUint32(&connections) == 0 {
			failed.outcome = "refused"
		}
		return failed
	}
	ctx, cancel := context.WithTimeout(httptrace.WithClientTrace(context.Background(), trace), limit)
	defer cancel()
	node.Path = strings.TrimRight(node.Path, "/") + "/v1/" + route
	// The node stops a little earlier, so that its answer still arrives.
	node.RawQuery = fmt.Sprintf("timeout_ms=%d", limit.Milliseconds()*9/10+1)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, node.String(), bytes.NewReader(body))
	if err != nil {
		return fail(err)
	}
	for name, values := range session {
		request.Header[name] = values
	}
	if password, _ := node.User.Password(); node.User != nil {
		request.SetBasicAuth(node.User.Username(), password)
	} else if c.Token != "" {
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(c.Token))
	}
	// If a server refuses a body while it is sent, the answer can get lost. So ask first.
	if len(body) > largeBodyBytes {
		request.Header.Set("Expect", "100-continue")
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fail(err)
	}
	defer response.Body.Close()
	result, err := io.ReadAll(response.Body)
	if err != nil {
		return fail(err)
	}
	return replyOf(node.Host, response.StatusCode, result)
}

func replyOf(host string, status int, body []byte) reply {
	isFinal := status < 500
	switch status {
	case 200, 201:
		return reply{status: status, isFinal: true, result: body}
	case 204:
		return reply{status: status, isFinal: true, outcome: "committed", detail: "it is no longer kept"}
	case 202, 408, 421, 429:
		isFinal = false
	}
	var problem struct {
		Outcome, Detail string
		Index           uint64
	}
	if json.Unmarshal(body, &problem) == nil && problem.Outcome != "" {
		if status == 408 || status == 421 || status == 503 {
			problem.Outcome = "refused" // The node says "unknown" only because of earlier attempts.
		} else if status == 424 && problem.Index > 0 {
			problem.Outcome = "committed"
		}
		return reply{status: status, isFinal: isFinal, outcome: problem.Outcome, detail: problem.Detail}
	}
	foreign := reply{isFinal: status == 413, isRejected: isFinal, outcome: "unknown"}
	foreign.detail = fmt.Sprintf("%s: status %d %s, not from Outrigger", host, status, http.StatusText(status))
	if status >= 300 && status < 500 {
		foreign.outcome = "refused"
	}
	return foreign
}
