// Package store provides store machines, which keep their state in an ordered key-value store that the host manages.
// Do not keep state in variables between commands, because each log entry runs on a fresh instance.
package store

import (
	"bytes"
	"iter"

	"quorate"
)

// A Machine keeps its state in the store.
type Machine interface {
	// Apply applies one committed command.
	Apply(context *quorate.Context, store Store, command []byte) ([]byte, error)
	// Query answers a read-only query.
	Query(host quorate.Host, store View, request []byte) ([]byte, error)
}

var (
	exported Machine
	guard    func(Machine) Machine
)

// Export registers the plugin's state machine. Call it from an init function of package main.
func Export(machine Machine) {
	if guard != nil {
		machine = guard(machine)
	}
	exported = machine
}

// Guard wraps the exported machine, whether [Export] is called earlier or later. It is for the SDK's own use, and
// panics if it is called twice.
func Guard(wrap func(Machine) Machine) {
	if guard != nil {
		panic("store.Guard was called twice")
	}
	guard = wrap
	Export(exported)
}

// A Pair is a key and its value.
type Pair struct {
	Key, Value []byte
}

// A View provides read-only access to the store.
type View struct{}

// Get returns the value of a key, and whether the key exists.
func (View) Get(key []byte) ([]byte, bool) {
	return get(key)
}

// Has reports whether a key exists.
func (View) Has(key []byte) bool {
	_, found := get(key)
	return found
}

// Scan returns up to limit pairs from start (inclusive) to end (exclusive, or unbounded if nil), in one host call.
// It returns fewer if they would exceed 1 MiB, but at least one unless the range is empty.
func (View) Scan(start, end []byte, limit uint32, reverse bool) []Pair {
	return scan(start, end, limit, reverse)
}

// pagePairs is the number of pairs that a scan fetches per host call.
const pagePairs = 100

// Range iterates in key order from start (inclusive) to end (exclusive, or unbounded if nil).
func (View) Range(start, end []byte) iter.Seq[Pair] {
	return pairs(start, end, false)
}

// Reversed is like Range, in descending key order.
func (View) Reversed(start, end []byte) iter.Seq[Pair] {
	return pairs(start, end, true)
}

// Prefix iterates in key order over the pairs whose keys start with prefix.
func (View) Prefix(prefix []byte) iter.Seq[Pair] {
	return pairs(prefix, PrefixEnd(prefix), false)
}

func pairs(start, end []byte, reverse bool) iter.Seq[Pair] {
	return func(yield func(Pair) bool) {
		for {
			page := scan(start, end, pagePairs, reverse)
			// The byte limit can cut a page short, so only an empty page ends the scan.
			if len(page) == 0 {
				return
			}
			for _, pair := range page {
				if !yield(pair) {
					return
				}
			}
			last := page[len(page)-1].Key
			if reverse {
				end = last
			} else if next := successor(last); next != nil {
				start = next
			} else {
				return
			}
		}
	}
}

// maxKeyBytes is the default of a group's key_bytes_max, which also limits the bounds of a scan.
const maxKeyBytes = 4 << 10

// successor returns where a scan continues after key, or nil if no key can follow.
func successor(key []byte) []byte {
	if len(key) >= maxKeyBytes {
		// A longer bound may exceed the group's limit, unless a longer key exists.
		end := PrefixEnd(key)
		if last := scan(key, end, 1, true); len(last) == 0 || len(last[0].Key) == len(key) {
			return end
		}
	}
	return append(bytes.Clone(key), 0)
}

// PrefixEnd returns the first key after all keys with a prefix, or nil if there is none.
func PrefixEnd(prefix []byte) []byte {
	for length := len(prefix); length > 0; length-- {
		if prefix[length-1] != 0xff {
			end := bytes.Clone(prefix[:length])
			end[length-1]++
			return end
		}
	}
	return nil
}

// A Store provides read-write access to the store. A command reads its own writes, which are discarded if it is
// rejected or traps.
type Store struct {
	View
}

// Put sets the value of a key.
func (Store) Put(key, value []byte) {
	put(key, value)
}

// Delete deletes a key. It does nothing if the key does not exist.
func (Store) Delete(key []byte) {
	remove(key)
}

// DeleteRange deletes the keys from start (inclusive) to end (exclusive, or unbounded if nil).
func (Store) DeleteRange(start, end []byte) {
	removeRange(start, end)
}
