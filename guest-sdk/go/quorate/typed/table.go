package typed

import (
	"encoding/base64"
	"fmt"
	"iter"
	"reflect"

	"quorate/internal/codec"
)

const (
	defaultPageRows = 100
	maxPageRows     = 1000
	maxPageBytes    = 64 << 10
)

// A Table is an ordered map in the store, with separate rows for each routing key. K is a string, an integer, or a
// struct of these, which sorts by its fields in order. Reading a row that does not fit V traps.
type Table[K comparable, V any] struct{ Range[K, V] }

// A Range selects rows of a table, and their order.
type Range[K comparable, V any] struct {
	table, prefix string
	reverse       bool
}

// NewTable defines a table. The name is part of every store key, so renaming a table hides its rows.
func NewTable[K comparable, V any](p *Plugin, name string) Table[K, V] {
	p.define(definition{section: tables, name: name, describe: func(schemas *codec.Schemas) codec.Object {
		keyParts(new(K))
		return codec.Object{}.With("key", schemas.Of(codec.For[K]().AsTuple())).With("row", schemas.Of(codec.For[V]()))
	}})
	return Table[K, V]{Range[K, V]{table: name}}
}

// Get returns a copy of a row, or the zero value and false if it does not exist.
func (t Table[K, V]) Get(ctx Reader, key K) (row V, found bool) {
	if stored, found := rawStore.Get(t.storeKey(ctx, key)); found {
		return t.decodeValue(key, stored), true
	}
	return row, false
}

// Put inserts or replaces a row.
func (t Table[K, V]) Put(ctx Writer, key K, row V) {
	// A key without a JSON form would make every page that contains it trap.
	codec.For[K]().Encode(key, "a key of table", t.table)
	rawStore.Put(t.storeKey(ctx, key), codec.Marshal(row, "a row of table", t.table))
}

// Delete removes a row, if it exists.
func (t Table[K, V]) Delete(ctx Writer, key K) { rawStore.Delete(t.storeKey(ctx, key)) }

// Prefix selects the rows whose keys start with these whole parts. It traps if they do not match the fields of K.
func (t Table[K, V]) Prefix(parts ...any) Range[K, V] {
	fields := keyParts(new(K))
	for i, part := range parts {
		value := reflect.ValueOf(part)
		if i >= len(fields) || value.Kind() != fields[i].Kind() && !(isInteger(value) && isInteger(fields[i])) {
			panic(fmt.Sprintf("table %s: the prefix %v does not match the key type %T", t.table, parts, *new(K)))
		}
		t.prefix += encodeKey(value)
	}
	return t.Range
}

// Reverse returns the same rows in the opposite order.
func (r Range[K, V]) Reverse() Range[K, V] {
	r.reverse = !r.reverse
	return r
}

// All iterates lazily in key order. The loop may change or delete the current row. Rows are read in batches, so the
// loop may miss its own changes to later rows.
func (r Range[K, V]) All(ctx Reader) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		base := r.base(ctx)
		for key, stored := range scan(base+r.prefix, base+r.prefix+beyond, maxBatchPairs, r.reverse) {
			if row := r.decodeRow(key[len(base):], stored); !yield(row.Key, row.Value) {
				return
			}
		}
	}
}

// A PageRequest selects a page. Use it as a query's arguments, or embed it in them.
type PageRequest struct {
	After *string `json:"after" description:"The cursor that the previous page returned."`
	Limit *int    `json:"limit" description:"The maximum number of rows, from 1 to 1000. The default is 100."`
}

// A Page holds consecutive rows. Next is nil on the last page.
type Page[K comparable, V any] struct {
	Rows []Row[K, V] `json:"rows"`
	Next *string     `json:"next" description:"The cursor of the next page, if more rows follow."`
}

// A Row is a key and its value.
type Row[K comparable, V any] struct {
	Key   K `json:"key" quorate:"tuple"`
	Value V `json:"value"`
}

// Page returns a page, which ends early rather than exceed 64 KiB of stored values. An invalid request results in an
// INVALID_ARGUMENTS rejection.
func (r Range[K, V]) Page(ctx Reader, request PageRequest) (page Page[K, V], _ error) {
	limit := defaultPageRows
	if request.Limit != nil {
		limit = *request.Limit
	}
	if limit < 1 || limit > maxPageRows {
		return page, InvalidArgument("limit", fmt.Sprintf("expected an integer from 1 to %d", maxPageRows))
	}
	base := r.base(ctx)
	start, end := base+r.prefix, base+r.prefix+beyond
	if request.After != nil {
		cursor, ok := codec.ParseBase64(*request.After)
		// A cursor can only narrow the range.
		switch after := base + string(cursor); {
		case !ok || len(after) > maxStoreKeyBytes:
			return page, InvalidArgument("after", "expected the cursor of a previous page")
		case r.reverse:
			end = min(end, after)
		default:
			start = max(start, successor(after))
		}
	}
	last, size := "", 0
	for key, stored := range scan(start, end, limit+1, r.reverse) {
		if size += len(stored); len(page.Rows) == limit || len(page.Rows) > 0 && size > maxPageBytes {
			next := base64.StdEncoding.EncodeToString([]byte(last))
			page.Next = &next
			break
		}
		last = key[len(base):]
		page.Rows = append(page.Rows, r.decodeRow(last, stored))
	}
	return page, nil
}

func (r Range[K, V]) base(ctx Reader) string {
	return routesPrefix + encodeRoute(ctx.RoutingKey()) + rowTag + encodeText(r.table)
}

func (t Table[K, V]) storeKey(ctx Reader, key K) []byte {
	return []byte(t.base(ctx) + encodeKey(keyParts(&key)...))
}

func (r Range[K, V]) decodeRow(encodedKey string, stored []byte) Row[K, V] {
	key, ok := decodeKey[K](encodedKey)
	if !ok {
		panic(fmt.Sprintf("table %s: the stored key %q does not fit %T; restore the key type, "+
			"and migrate the rows to a new table", r.table, encodedKey, key))
	}
	return Row[K, V]{key, r.decodeValue(key, stored)}
}

func (r Range[K, V]) decodeValue(key K, stored []byte) V {
	row, err := codec.Unmarshal[V](stored)
	if err != nil {
		panic(fmt.Sprintf("table %s, key %v: the stored row does not fit %T: %v; make new fields optional, "+
			"or raise the state version and migrate the rows with typed.Convert", r.table, key, row, err))
	}
	return row
}
