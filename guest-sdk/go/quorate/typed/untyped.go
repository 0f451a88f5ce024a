package typed

import (
	"iter"
	"slices"

	"quorate/store"
)

// The SDK owns the keys from reservedStart (inclusive) to reservedEnd (exclusive).
const reservedStart, reservedEnd = "\xfe", "\xff"

// An UntypedStore is the raw store during a migration. A range that starts below 0xFE skips the SDK's keys, so that
// adopting a whole store does not read or delete the rows just written.
type UntypedStore struct{ store.Store }

type keyRange struct{ start, end []byte }

func untypedRanges(start, end []byte, reverse bool) []keyRange {
	if string(start) >= reservedStart || end != nil && string(end) <= reservedStart {
		return []keyRange{{start, end}}
	}
	ranges := []keyRange{{start, []byte(reservedStart)}, {[]byte(reservedEnd), end}}
	if reverse {
		slices.Reverse(ranges)
	}
	return ranges
}

func chain(ranges []keyRange, read func(start, end []byte) iter.Seq[store.Pair]) iter.Seq[store.Pair] {
	return func(yield func(store.Pair) bool) {
		for _, r := range ranges {
			for pair := range read(r.start, r.end) {
				if !yield(pair) {
					return
				}
			}
		}
	}
}

// Scan is like [store.View.Scan]. Its result also ends early at the SDK's keys.
func (s UntypedStore) Scan(start, end []byte, limit uint32, reverse bool) []store.Pair {
	for _, r := range untypedRanges(start, end, reverse) {
		if pairs := s.Store.Scan(r.start, r.end, limit, reverse); len(pairs) > 0 {
			return pairs
		}
	}
	return nil
}

// Range iterates in key order from start (inclusive) to end (exclusive, or unbounded if nil).
func (s UntypedStore) Range(start, end []byte) iter.Seq[store.Pair] {
	return chain(untypedRanges(start, end, false), s.Store.Range)
}

// Reversed is like Range, in descending key order.
func (s UntypedStore) Reversed(start, end []byte) iter.Seq[store.Pair] {
	return chain(untypedRanges(start, end, true), s.Store.Reversed)
}

// Prefix iterates in key order over the pairs whose keys start with prefix.
func (s UntypedStore) Prefix(prefix []byte) iter.Seq[store.Pair] {
	if len(prefix) == 0 {
		return s.Range(nil, nil)
	}
	return s.Store.Prefix(prefix)
}

// DeleteRange deletes the keys from start (inclusive) to end (exclusive, or unbounded if nil).
func (s UntypedStore) DeleteRange(start, end []byte) {
	for _, r := range untypedRanges(start, end, false) {
		s.Store.DeleteRange(r.start, r.end)
	}
}
