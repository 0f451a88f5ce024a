package typed

import (
	"iter"

	"quorate/internal/abi"
	"quorate/internal/codec"
)

// checkIndex returns the rejection of a lookup, or nil.
func (r Range[K, V]) checkIndex(ctx Reader, route string) error {
	if ctx.indexes().status(r.index, route) != built {
		return r.index.reject(ErrIndexBuilding, "")
	}
	violations := r.index.layout().base(route) + violationTag
	first := rawStore.Scan([]byte(violations), []byte(violations+beyond), 1, false)
	if len(first) == 0 {
		return nil
	}
	key, ok := decodeKey[K](string(first[0].Value))
	if !ok {
		r.table.failOnKey(string(first[0].Value), key)
	}
	encoded := codec.For[K]().AsTuple().Encode(key, "a key of table", r.table.name)
	return r.index.reject(ErrIndexViolated, string(codec.Append(nil, encoded)))
}

func (r Range[K, V]) allIndexed(ctx Reader, yield func(K, V) bool) {
	route := routePrefix(ctx)
	ctx.indexes().abortOn(r.checkIndex(ctx, route))
	base := r.index.layout().base(route)
	for found := range r.index.rows(ctx.indexes(), route, scan(base+r.start, base+r.end, maxBatchPairs, r.reverse)) {
		if row := r.decodeRow(found.key, found.stored); !yield(row.Key, row.Value) {
			return
		}
	}
}

// pageIndexed reads a page from the entries with the store keys from start (inclusive) to end (exclusive).
func (r Range[K, V]) pageIndexed(ctx Reader, start, end string, limit int) (page Page[K, V], _ error) {
	route := routePrefix(ctx)
	if err := r.checkIndex(ctx, route); err != nil {
		return page, err
	}
	last, size := "", 0
	for found := range r.index.rows(ctx.indexes(), route, scan(start, end, limit+1, r.reverse)) {
		if size += len(found.stored); isFull(len(page.Rows), limit, size) {
			page.Next = encodeCursor(last[len(r.index.layout().base(route)):])
			break
		}
		last = found.entry
		page.Rows = append(page.Rows, r.decodeRow(found.key, found.stored))
	}
	return page, nil
}

// An indexedRow is a stored row, and the entry that led to it.
type indexedRow struct {
	entry, key string
	stored     []byte
}

// rows iterates over the rows of scanned entries. The loop may write, so it skips an entry that has been removed since
// the scan fetched it, and a row that the loop has moved further along the index.
func (x *index) rows(view *indexView, route string, entries iter.Seq2[string, []byte]) iter.Seq[indexedRow] {
	return func(yield func(indexedRow) bool) {
		base, initialRemovals := x.table.base(route), view.removals
		var changed map[string]bool
		for entry, value := range entries {
			key := string(value)
			stored, found := rawStore.Get([]byte(base + key))
			removals := view.removals
			if !found || removals != initialRemovals && (changed[key] || x.entry(route, key, parseRow(stored)) != entry) {
				continue
			}
			if !yield(indexedRow{entry, key, stored}) {
				return
			}
			if view.removals != removals {
				if changed == nil {
					changed = map[string]bool{}
				}
				changed[key] = true
			}
			// The scan's own estimate of garbage covers only small rows.
			if len(stored) > garbagePerPairBytes {
				abi.End()
				abi.Collect(len(stored))
			}
		}
	}
}
