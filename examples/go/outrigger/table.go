// The format of snapshots for which plain JSON is not exact.

package outrigger

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"sort"
	"strconv"
	"time"
	"unicode/utf8"
)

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
			order := key.String()
			if key.Kind() != reflect.String {
				order = fmt.Sprintf("%#v %[1]T", key.Interface())
			}
			pairs = append(pairs, &pair{order, key, entries.Value()})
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
