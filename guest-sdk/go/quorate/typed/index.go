package typed

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"quorate/internal/codec"
)

const (
	maxTableIndexes = 8
	maxIndexFields  = 8
)

// An Index orders the rows of a table by some of their fields, and then by key. It covers one routing key. A row has no
// entry if one of the fields is nil, or is omitted by omitempty or omitzero.
//
// The parts of a prefix or bound are values of the fields, in order. A lookup fails with the rejections of
// [Index.Ready].
type Index[K comparable, V any] struct{ Range[K, V] }

// A UniqueIndex is an [Index] in which no two rows have the same values, which have type I.
type UniqueIndex[I any, K comparable, V any] struct{ Index[K, V] }

// NewIndex defines an index on 1 to 8 fields of V, by their JSON names. Each must be a string, enum, time, integer or
// bool, or a pointer to one. A table has at most 8 indexes. After an upgrade, a new index is built in the background.
func NewIndex[K comparable, V any](table Table[K, V], name string, fields ...string) Index[K, V] {
	return defineIndex(table, name, fields, nil)
}

// NewUniqueIndex is like [NewIndex] for an index that rejects duplicates. I is the type of the field, without a
// pointer. For several fields, it is a struct with exported fields of their types, in order.
//
//	var byCode = typed.NewUniqueIndex[string](orders, "byCode", "code")
func NewUniqueIndex[I any, K comparable, V any](table Table[K, V], name string, fields ...string) UniqueIndex[I, K, V] {
	return UniqueIndex[I, K, V]{defineIndex(table, name, fields, reflect.TypeFor[I]())}
}

// Prefix selects the rows whose leading fields have these values. It traps if a value does not fit its field.
func (x Index[K, V]) Prefix(values ...any) Range[K, V] { return x.withPrefix(values) }

// Ready returns nil if the index can be read under the routing key. Otherwise it returns an INDEX_BUILDING or
// INDEX_VIOLATED rejection, which Page also returns, and with which All and Get end the method.
func (x Index[K, V]) Ready(ctx Reader) error { return x.checkIndex(ctx, routePrefix(ctx)) }

// Get returns the row with these values and its key, or false if there is none.
func (x UniqueIndex[I, K, V]) Get(ctx Reader, values I) (row Row[K, V], found bool) {
	route := routePrefix(ctx)
	ctx.indexes().abortOn(x.checkIndex(ctx, route))
	layout := x.index.layout()
	var parts []any
	for _, part := range layout.splitValues(reflect.ValueOf(values)) {
		parts = append(parts, part.Interface())
	}
	key := owner(layout.base(route) + x.index.encodeValues(parts))
	if key == "" {
		return row, false
	}
	stored, found := rawStore.Get([]byte(x.table.base(route) + key))
	if !found {
		return row, false
	}
	return x.decodeRow(key, stored), true
}

// An index is a declaration, without the types of its table.
type index struct {
	table  *table
	name   string
	unique bool
	// layout is derived at its first use. It panics if the declaration is invalid.
	layout func() *indexLayout
}

// An indexLayout holds what follows from a declaration and the row's type.
type indexLayout struct {
	indexIdentity
	fields []indexField
}

type indexField struct {
	name string
	codec.IndexType
	*codec.Type
}

// defineIndex takes the type of a unique index's values, or nil for a plain index.
func defineIndex[K comparable, V any](t Table[K, V], name string, fields []string, values reflect.Type) Index[K, V] {
	x := &index{table: t.table, name: name, unique: values != nil}
	x.layout = sync.OnceValue(func() *indexLayout { return x.analyze(codec.For[V](), fields, values) })
	// The index state lists indexes in this order.
	insert := func(sorted []*index) []*index {
		at, _ := slices.BinarySearchFunc(sorted, x, func(a, b *index) int {
			return cmp.Or(cmp.Compare(a.table.name, b.table.name), cmp.Compare(a.name, b.name))
		})
		return slices.Insert(sorted, at, x)
	}
	t.table.indexes, t.table.plugin.indexes = insert(t.table.indexes), insert(t.table.plugin.indexes)
	return Index[K, V]{Range[K, V]{table: t.table, index: x, end: beyond}}
}

func (x *index) String() string { return "index " + x.name + " of table " + x.table.name }

func (x *index) fail(format string, values ...any) {
	panic(x.String() + ": " + fmt.Sprintf(format, values...))
}

func (x *index) analyze(row *codec.Type, names []string, values reflect.Type) *indexLayout {
	if len(names) == 0 || len(names) > maxIndexFields {
		x.fail("it has %d fields; name 1 to %d", len(names), maxIndexFields)
	}
	layout, definition := new(indexLayout), encodeFlag(x.unique)
	for i, name := range names {
		fieldType := row.Field(name)
		switch {
		case fieldType == nil:
			x.fail("the row has no field %q; use the JSON name of a field of a struct", name)
		case fieldType.IndexType() == codec.NotIndexable:
			x.fail("the field %q has the unsupported type %s; index a string, enum, time, integer or bool",
				name, fieldType.Source())
		case slices.Contains(names[:i], name):
			x.fail("the field %q is repeated; name it once", name)
		}
		field := indexField{name, fieldType.IndexType(), fieldType}
		layout.fields = append(layout.fields, field)
		definition += encodeText(name) + string([]byte{byte(field.IndexType)})
	}
	layout.indexIdentity = indexIdentity{encodeText(x.table.name) + encodeText(x.name), escape(definition)}
	if x.unique && !slices.EqualFunc(layout.splitValues(reflect.New(values).Elem()), layout.fields, isValueOf) {
		x.fail("the type argument %s does not match the fields %q; use the field's type without a pointer, "+
			"or for several fields, a struct with exported fields of their types", values, names)
	}
	return layout
}

func isValueOf(value reflect.Value, field indexField) bool {
	return value.CanInterface() && value.Type() == field.Source()
}

// splitValues returns the parts of the values of a unique index.
func (l *indexLayout) splitValues(values reflect.Value) []reflect.Value {
	if len(l.fields) == 1 || values.Kind() != reflect.Struct {
		return []reflect.Value{values}
	}
	return fieldsOf(values)
}

// describeIndexes panics if a declaration is invalid.
func (t *table) describeIndexes() (indexes codec.Object) {
	for i, x := range t.indexes {
		switch {
		case !isName(x.name):
			x.fail("%s", nameRule)
		case indexes.Get(x.name) != nil:
			x.fail("the name is defined twice; rename one index")
		case i == maxTableIndexes:
			x.fail("a table has at most %d indexes; remove one", maxTableIndexes)
		}
		var fields []any
		for _, field := range x.layout().fields {
			fields = append(fields, codec.Object{}.With("name", field.name).With("type", field.IndexType.Name()))
		}
		indexes = indexes.With(x.name, codec.Object{}.With("fields", fields).With("unique", x.unique))
	}
	return indexes
}
