//go:build !wasm

package store

import (
	"bytes"

	"quorate/internal/native"
)

func get(key []byte) ([]byte, bool) { return native.Current().Get(key) }
func put(key, value []byte)         { native.Current().Put(key, value) }
func remove(key []byte)             { removeRange(key, append(bytes.Clone(key), 0)) }
func removeRange(start, end []byte) { native.Current().DeleteRange(start, end) }

func scan(start, end []byte, limit uint32, reverse bool) (pairs []Pair) {
	for _, pair := range native.Current().Scan(start, end, int(limit), reverse) {
		pairs = append(pairs, Pair{pair[0], pair[1]})
	}
	return pairs
}
