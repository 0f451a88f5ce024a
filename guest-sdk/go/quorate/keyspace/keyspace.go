// Package keyspace implements resharding for stores whose keys are a prefix and a position.
package keyspace

import (
	"bytes"
	"encoding/binary"

	"quorate"
	"quorate/ranges"
	"quorate/store"
)

const (
	// In a slice, each key and value follows its big-endian length, and endOfPairs ends them.
	lengthBytes = 4
	endOfPairs  = "\xff\xff\xff\xff"
	// These keep nested positions in order.
	zero, escapedZero, endOfPosition = "\x00", "\x00\xff", "\x00\x01"

	pagePairs = 128
)

var state store.Store

// A Space is the store keys under one prefix, in the order of their positions.
type Space struct {
	prefix string
	nested bool
}

// Flat returns a space with one pair for each position. Its key is the prefix, followed by the position.
func Flat(prefix string) Space { return Space{prefix, false} }

// Nested returns a space with any number of pairs for each position. Their keys are [Space.Key] and any suffix.
func Nested(prefix string) Space { return Space{prefix, true} }

// Key returns the store key of a position, or in a nested space, the prefix of its keys.
func (s Space) Key(position []byte) []byte {
	if s.nested {
		position = append(bytes.ReplaceAll(position, []byte(zero), []byte(escapedZero)), endOfPosition...)
	}
	return append([]byte(s.prefix), position...)
}

// Split returns the position and suffix of a store key, and whether the key is in this space.
func (s Space) Split(key []byte) (position, suffix []byte, ok bool) {
	position, ok = bytes.CutPrefix(key, []byte(s.prefix))
	if ok && s.nested {
		position, suffix, ok = bytes.Cut(position, []byte(endOfPosition))
		position = bytes.ReplaceAll(position, []byte(escapedZero), []byte(zero))
	}
	return position, suffix, ok
}

// A cursor scans one space in descending order. Its page is empty only at the end.
type cursor struct {
	Space
	start, end []byte
	page       []store.Pair
	advanced   bool
}

func (c *cursor) next() store.Pair {
	pair := c.page[0]
	if c.page, c.advanced = c.page[1:], true; len(c.page) == 0 {
		c.page = state.Scan(c.start, pair.Key, pagePairs, true)
	}
	return pair
}

func highest(cursors []*cursor) (best *cursor, position []byte, _ error) {
	for _, c := range cursors {
		if len(c.page) == 0 {
			continue
		}
		candidate, _, ok := c.Split(c.page[0].Key)
		if !ok {
			return nil, nil, quorate.Reject("the store key %q has no position", c.page[0].Key)
		}
		if best == nil || bytes.Compare(candidate, position) > 0 {
			best, position = c, candidate
		}
	}
	return best, position, nil
}

// Release removes the pairs of the highest positions, and returns them as a slice of about size bytes. No prefix may
// start with another. Unless it is nil, released is called for each pair, and must not write to the spaces.
func Release(spaces []Space, floor []byte, size int, released func(store.Pair)) (border, slice []byte, _ error) {
	_, end := ranges.Bounds()
	var cursors []*cursor
	for _, space := range spaces {
		c := &cursor{Space: space, start: space.Key(floor), end: store.PrefixEnd([]byte(space.prefix))}
		// Scans start at the range's end, below the tombstones of earlier slices.
		if end != nil {
			c.end = space.Key(end)
		}
		c.page = state.Scan(c.start, c.end, pagePairs, true)
		cursors = append(cursors, c)
	}
	for {
		c, position, err := highest(cursors)
		if err != nil {
			return nil, nil, err
		}
		if c == nil {
			border = floor
			break
		}
		if len(slice) >= max(size, 1) && !bytes.Equal(position, border) {
			break
		}
		pair := c.next()
		border, slice = position, appendField(appendField(slice, pair.Key), pair.Value)
		if released != nil {
			released(pair)
		}
	}
	for _, c := range cursors {
		if c.advanced {
			state.DeleteRange(c.Key(border), c.end)
		}
	}
	return border, append(slice, endOfPairs...), nil
}

// Adopt stores the pairs that [Release] returned, and returns any bytes that the plugin appended to them. Unless it is
// nil, adopted is called after each pair.
func Adopt(slice []byte, adopted func(store.Pair)) (rest []byte, _ error) {
	for !bytes.HasPrefix(slice, []byte(endOfPairs)) {
		var pair store.Pair
		if !cutField(&slice, &pair.Key) || !cutField(&slice, &pair.Value) {
			return nil, quorate.Reject("the slice is truncated")
		}
		state.Put(pair.Key, pair.Value)
		if adopted != nil {
			adopted(pair)
		}
	}
	return slice[len(endOfPairs):], nil
}

func appendField(slice, field []byte) []byte {
	return append(binary.BigEndian.AppendUint32(slice, uint32(len(field))), field...)
}

func cutField(slice, field *[]byte) bool {
	if len(*slice) < lengthBytes {
		return false
	}
	end := lengthBytes + int(binary.BigEndian.Uint32(*slice))
	if end > len(*slice) {
		return false
	}
	*field, *slice = (*slice)[lengthBytes:end:end], (*slice)[end:]
	return true
}
