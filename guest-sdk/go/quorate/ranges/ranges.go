// Package ranges describes the range of a sharded group in which a plugin runs. An unsharded group, or a unit test,
// behaves like one ordered range with every key. Only a plugin that uses this package imports the host's range
// interface.
package ranges

import "bytes"

// RoutingKey returns the routing key of the current command or query, and whether it has one.
func RoutingKey() ([]byte, bool) { return routingKey() }

// Position returns the position of a routing key: the key itself, after eight bytes of its hash in a hashed group.
func Position(key []byte) []byte { return position(key) }

// Bounds returns the positions that this range owns, from start (inclusive) to end (exclusive, or unbounded if nil).
func Bounds() (start, end []byte) { return bounds() }

// Owns reports whether this range owns a position.
func Owns(position []byte) bool {
	start, end := bounds()
	return bytes.Compare(start, position) <= 0 && (end == nil || bytes.Compare(position, end) < 0)
}
