package typed

import (
	"fmt"
	"iter"
	"reflect"
)

const (
	defaultPageRows = 100
	maxPageRows     = 1000
	maxPageBytes    = 64 << 10
)

// A Range selects rows of a table or an index, and their order.
//
// A bound is a whole key or its leading parts, counted from the first part even after a prefix. For an index, the parts
// are its fields. A key that starts with the parts counts as equal to them. Each bound narrows the range, and traps if
// its parts do not fit.
type Range[K comparable, V any] struct {
	table *table
	index *index // nil for the order of the table's keys
	// start (inclusive) and end (exclusive) are encoded parts.
	start, end string
	reverse    bool
}

// Gt selects the rows above a bound.
func (r Range[K, V]) Gt(parts ...any) Range[K, V] {
	r.start = max(r.start, r.encodeParts(parts)+beyond)
	return r
}

// Gte selects the rows at or above a bound.
func (r Range[K, V]) Gte(parts ...any) Range[K, V] {
	r.start = max(r.start, r.encodeParts(parts))
	return r
}

// Lt selects the rows below a bound.
func (r Range[K, V]) Lt(parts ...any) Range[K, V] {
	r.end = min(r.end, r.encodeParts(parts))
	return r
}

// Lte selects the rows at or below a bound.
func (r Range[K, V]) Lte(parts ...any) Range[K, V] {
	r.end = min(r.end, r.encodeParts(parts)+beyond)
	return r
}

func (r Range[K, V]) withPrefix(parts []any) Range[K, V] {
	r.start = r.encodeParts(parts)
	r.end = r.start + beyond
	return r
}

func (r Range[K, V]) encodeParts(parts []any) (encoded string) {
	if r.index != nil {
		return r.index.encodeValues(parts)
	}
	if len(parts) == 1 {
		if key, isWhole := parts[0].(K); isWhole {
			return string(partsOf(&key).appendTo(nil))
		}
	}
	fields := partsOf(new(K))
	for i, part := range parts {
		value := reflect.ValueOf(part)
		if i >= fields.count || value.Kind() != fields.at(i).Kind() && !(isInteger(value) && isInteger(fields.at(i))) {
			panic(fmt.Sprintf("table %s: the prefix or bound %v does not match the key type %T", r.table.name, parts, *new(K)))
		}
		encoded += encodePart(value)
	}
	return encoded
}

// Reverse returns the same rows in the opposite order.
func (r Range[K, V]) Reverse() Range[K, V] {
	r.reverse = !r.reverse
	return r
}

// All iterates lazily in key order. The loop may change or delete the current row. Rows are read in batches, so the
// loop may miss its own changes to later rows. A scan of an index never yields an outdated row, and does not yield the
// current row again if the loop moves it. It ends the method if the index is not ready.
func (r Range[K, V]) All(ctx Reader) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if r.index != nil {
			r.allIndexed(ctx, yield)
			return
		}
		base := r.base(ctx)
		for key, stored := range scan(base+r.start, base+r.end, maxBatchPairs, r.reverse) {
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
// INVALID_ARGUMENTS rejection. A page of an index can also fail with the rejections of [Index.Ready].
func (r Range[K, V]) Page(ctx Reader, request PageRequest) (page Page[K, V], _ error) {
	limit := defaultPageRows
	if request.Limit != nil {
		limit = *request.Limit
	}
	if limit < 1 || limit > maxPageRows {
		return page, InvalidArgument("limit", fmt.Sprintf("expected an integer from 1 to %d", maxPageRows))
	}
	base := r.base(ctx)
	start, end := base+r.start, base+r.end
	if request.After != nil {
		after, through, ok := parseCursors(base, *request.After, r.cursorParts())
		if !ok {
			return page, InvalidArgument("after", "expected the cursor of a page of the same table or index, or START..END")
		}
		// Cursors can only narrow the range.
		switch {
		case after == "":
		case r.reverse:
			end = min(end, after)
		default:
			start = max(start, successor(after))
		}
		switch {
		case through == "":
		case r.reverse:
			start = max(start, through)
		default:
			end = min(end, successor(through))
		}
	}
	if r.index != nil {
		return r.pageIndexed(ctx, start, end, limit)
	}
	last, size := "", 0
	for key, stored := range scan(start, end, limit+1, r.reverse) {
		if size += len(stored); isFull(len(page.Rows), limit, size) {
			page.Next = encodeCursor(last)
			break
		}
		last = key[len(base):]
		page.Rows = append(page.Rows, r.decodeRow(last, stored))
	}
	return page, nil
}

// isFull reports whether a page must end before a row. The size includes that row.
func isFull(rows, limit, size int) bool { return rows == limit || rows > 0 && size > maxPageBytes }

// base returns the common prefix of the store keys that the range selects from.
func (r Range[K, V]) base(ctx Reader) string {
	if r.index != nil {
		return r.index.layout().base(routePrefix(ctx))
	}
	return r.table.base(routePrefix(ctx))
}
