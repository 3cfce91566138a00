// Which types a state can have, and how each is saved.

package outrigger

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
)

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
