//go:build !wasm

package ranges

import "bytes"

func routingKey() ([]byte, bool)  { return nil, false }
func position(key []byte) []byte  { return bytes.Clone(key) }
func bounds() (start, end []byte) { return nil, nil }
