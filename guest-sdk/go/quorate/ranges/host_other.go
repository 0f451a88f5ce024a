//go:build !wasm

package ranges

import (
	"bytes"

	"quorate/internal/native"
)

func routingKey() ([]byte, bool)  { return native.RoutingKey() }
func position(key []byte) []byte  { return bytes.Clone(key) }
func bounds() (start, end []byte) { return nil, nil }
