// Numbered notes for each routing key, in ranges that can split and merge.
package main

import (
	"strconv"

	"quorate"
	"quorate/keyspace"
	"quorate/ranges"
	"quorate/resharding"
	"quorate/store"
)

var counts, notes = keyspace.Flat("c"), keyspace.Nested("n")

type machine struct{}

func (machine) Apply(_ *quorate.Context, state store.Store, note []byte) ([]byte, error) {
	key, routed := ranges.RoutingKey()
	if !routed {
		return nil, quorate.Reject("a note needs a routing key")
	}
	position, count := ranges.Position(key), uint64(1)
	if stored, found := state.Get(counts.Key(position)); found {
		count += quorate.FromOrdered(stored)
	}
	state.Put(counts.Key(position), quorate.Ordered(count))
	state.Put(append(notes.Key(position), quorate.Ordered(count)...), note)
	return strconv.AppendUint(nil, count, 10), nil
}

func (machine) Query(_ quorate.Host, state store.View, key []byte) (lines []byte, _ error) {
	position := ranges.Position(key)
	if !ranges.Owns(position) {
		return nil, quorate.Reject("the key belongs to another range")
	}
	for pair := range state.Prefix(notes.Key(position)) {
		lines = append(append(lines, pair.Value...), '\n')
	}
	return lines, nil
}

func release(_ *quorate.Context, floor []byte, size int) (border, slice []byte, err error) {
	return keyspace.Release([]keyspace.Space{counts, notes}, floor, size, nil)
}

func adopt(_ *quorate.Context, slice []byte) error {
	_, err := keyspace.Adopt(slice, nil)
	return err
}

func init() {
	store.Export(machine{})
	resharding.Export(release, adopt)
}

func main() {}
