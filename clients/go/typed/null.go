package typed

import (
	"reflect"
	"sync"
)

// nulls holds the marker of each type that Null was called with.
var nulls sync.Map

// Null returns a marker that sends null in an optional field, which nil would omit. T is the field's type: a pointer,
// slice or map. Do not modify the marker.
//
//	args.Note = typed.Null[*string]()
func Null[T any]() T {
	kind := reflect.TypeFor[T]()
	marker, ok := nulls.Load(kind)
	if !ok {
		marker, _ = nulls.LoadOrStore(kind, newMarker(kind).Interface())
	}
	return marker.(T)
}

func newMarker(kind reflect.Type) reflect.Value {
	if kind.Kind() == reflect.Map {
		return reflect.MakeMap(kind)
	}
	// The padding gives a value of size zero an address of its own.
	holder := reflect.New(reflect.StructOf([]reflect.StructField{
		{Name: "Items", Type: reflect.ArrayOf(1, kind.Elem())},
		{Name: "Padding", Type: reflect.TypeFor[byte]()},
	}))
	items := holder.Elem().Field(0)
	if kind.Kind() == reflect.Slice {
		return items.Slice3(0, 0, 0).Convert(kind)
	}
	return items.Index(0).Addr()
}

func isNull(value reflect.Value) bool {
	marker, ok := nulls.Load(value.Type())
	return ok && reflect.ValueOf(marker).UnsafePointer() == value.UnsafePointer()
}
