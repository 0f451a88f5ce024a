package typed

import (
	"fmt"

	"quorate/internal/codec"
)

// A Table is an ordered map in the store, with separate rows for each routing key. K is a string, an integer, or a
// struct of these, which sorts by its fields in order. Reading a row that does not fit V traps.
type Table[K comparable, V any] struct{ Range[K, V] }

// A table is a declaration, without its types.
type table struct {
	plugin  *Plugin
	name    string
	indexes []*index // sorted by name
}

// NewTable defines a table. The name is part of every store key, so renaming a table needs [Move].
func NewTable[K comparable, V any](p *Plugin, name string) Table[K, V] {
	t := &table{plugin: p, name: name}
	p.define(definition{section: tables, name: name, describe: func(schemas *codec.Schemas) codec.Object {
		partsOf(new(K))
		entry := codec.Object{}.With("key", schemas.Of(codec.For[K]().AsTuple())).With("row", schemas.Of(codec.For[V]()))
		if len(t.indexes) > 0 {
			entry = entry.With("indexes", t.describeIndexes())
		}
		return entry
	}})
	typed := Table[K, V]{Range[K, V]{table: t, end: beyond}}
	p.tables = append(p.tables, typed)
	return typed
}

// Get returns a copy of a row, or the zero value and false if it does not exist.
func (t Table[K, V]) Get(ctx Reader, key K) (row V, found bool) {
	if stored, found := rawStore.Get(t.table.storeKey(ctx, partsOf(&key))); found {
		return t.decodeValue(key, stored), true
	}
	return row, false
}

// Put inserts or replaces a row. If an index refuses the row, Put ends the method with the rejection that
// [Table.TryPut] would return.
func (t Table[K, V]) Put(ctx Writer, key K, row V) {
	if err := t.TryPut(ctx, key, row); err != nil {
		ctx.indexes().abortOn(err)
	}
}

// TryPut is like [Table.Put], but returns a DUPLICATE or INDEX_KEY_TOO_LONG rejection. Nothing has then changed.
func (t Table[K, V]) TryPut(ctx Writer, key K, row V) error {
	// A key without a JSON form would make every page that contains it trap.
	codec.For[K]().Encode(key, "a key of table", t.table.name)
	storeKey := t.table.storeKey(ctx, partsOf(&key))
	if len(t.table.indexes) == 0 {
		rawStore.Put(storeKey, codec.Marshal(row, "a row of table", t.table.name))
		return nil
	}
	encoded := codec.For[V]().Encode(row, "a row of table", t.table.name)
	fields, _ := encoded.(codec.Object)
	if err := t.table.updateIndexes(ctx.indexes(), storeKey, fields); err != nil {
		return err
	}
	ctx.indexes().ensureStored(t.table.plugin)
	rawStore.Put(storeKey, codec.Append(nil, encoded))
	return nil
}

// Delete removes a row, if it exists.
func (t Table[K, V]) Delete(ctx Writer, key K) {
	storeKey := t.table.storeKey(ctx, partsOf(&key))
	if len(t.table.indexes) > 0 {
		ctx.indexes().abortOn(t.table.updateIndexes(ctx.indexes(), storeKey, nil))
	}
	rawStore.Delete(storeKey)
}

// Prefix selects the rows whose keys start with these whole parts. It traps if they do not match the fields of K.
func (t Table[K, V]) Prefix(parts ...any) Range[K, V] { return t.withPrefix(parts) }

// base returns the common prefix of the table's rows under a route.
func (t *table) base(route string) string { return route + rowTag + encodeText(t.name) }

func (t *table) storeKey(ctx Reader, key keyParts) []byte {
	out := append(make([]byte, 0, 64), routePrefix(ctx)...)
	return key.appendTo(appendEscaped(append(out, rowTag...), checkText(t.name)))
}

func (r Range[K, V]) decodeRow(encodedKey string, stored []byte) Row[K, V] {
	key, ok := decodeKey[K](encodedKey)
	if !ok {
		r.table.failOnKey(encodedKey, key)
	}
	return Row[K, V]{key, r.decodeValue(key, stored)}
}

func (t *table) failOnKey(encoded string, key any) {
	panic(fmt.Sprintf("table %s: the stored key %q does not fit %T; raise the state version, "+
		"and migrate the rows with typed.Move from the old key type", t.name, encoded, key))
}

func (r Range[K, V]) decodeValue(key K, stored []byte) V {
	row, err := codec.Unmarshal[V](stored)
	if err != nil {
		panic(fmt.Sprintf("table %s, key %v: the stored row does not fit %T: %v; make new fields optional, "+
			"or raise the state version and migrate the rows with typed.Convert", r.table.name, key, row, err))
	}
	return row
}
