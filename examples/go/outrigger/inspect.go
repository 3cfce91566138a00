// Walks through a state to find out whether and how it can be saved.

package outrigger

import (
	"fmt"
	"math"
	"reflect"
	"sort"
	"time"
	"unicode/utf8"
)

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
