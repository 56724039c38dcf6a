package engine

import (
	"reflect"
	"strings"
	"unsafe"
)

// Route is a way through the fields of a process.
type Route struct {
	Field string // the last one, as "package.Type.name"
	from  *Route
}

func (r *Route) String() string {
	if r.from == nil {
		return r.Field
	}
	return r.from.String() + r.Field[strings.LastIndex(r.Field, "."):]
}

// Walk visits all values that can be reached from root and are not zero, the nearest first. visit reports whether to look
// inside a value. The variables of closures and goroutines are out of reach.
func Walk(root any, visit func(*Route, reflect.Value) bool) {
	w := &walker{seen: map[pointer]bool{}}
	for w.add(&Route{Field: reflect.TypeOf(root).String()}, reflect.ValueOf(root)); len(w.queue) > 0; w.queue = w.queue[1:] {
		if next := w.queue[0]; visit(next.route, next.value) {
			w.open(next.route, next.value)
		}
	}
}

type walker struct {
	queue []reached
	seen  map[pointer]bool
}

type reached struct {
	route *Route
	value reflect.Value
}

type pointer struct {
	to reflect.Type
	at unsafe.Pointer
}

func (w *walker) add(route *Route, v reflect.Value) {
	if v.IsValid() && !v.IsZero() {
		w.queue = append(w.queue, reached{route, v})
	}
}

func (w *walker) open(route *Route, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if p := (pointer{v.Type(), v.UnsafePointer()}); !w.seen[p] {
			w.seen[p] = true
			w.add(route, v.Elem())
		}
	case reflect.Interface:
		w.add(route, v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			w.add(route, v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			w.add(route, key)
			w.add(route, value)
		}
	case reflect.Struct:
		w.openStruct(route, v)
	}
}

func (w *walker) openStruct(route *Route, v reflect.Value) {
	t := v.Type()
	name, _, _ := strings.Cut(t.String(), "[")
	if name == "atomic.Pointer" { // its first field is a [0]*T
		w.add(route, reflect.NewAt(t.Field(0).Type.Elem().Elem(), v.FieldByName("v").UnsafePointer()))
		return
	}
	if t.Name() == "" {
		name = route.Field
	}
	for i := range t.NumField() {
		w.add(&Route{name + "." + t.Field(i).Name, route}, v.Field(i))
	}
}
