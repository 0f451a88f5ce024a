//go:build wasm

package ranges

import (
	"unsafe"

	"quorate/internal/abi"
)

//go:wasmimport quorate:machine/range@0.1.0 key
func rangeKey(result unsafe.Pointer)

//go:wasmimport quorate:machine/range@0.1.0 position
func rangePosition(key unsafe.Pointer, length uint32, result unsafe.Pointer)

//go:wasmimport quorate:machine/range@0.1.0 bounds
func rangeBounds(result unsafe.Pointer)

// An option is an option<list<u8>>.
type option struct {
	present uint8
	bytes   abi.Bytes
}

// take returns nil only for none.
func (o option) take() []byte {
	if o.present == 0 {
		return nil
	}
	return append([]byte{}, o.bytes.Take()...)
}

// The results are global because the stack may move while the host allocates.
var (
	keyResult      option
	positionResult abi.Bytes
	boundsResult   struct {
		start abi.Bytes
		end   option
	}
)

func routingKey() ([]byte, bool) {
	rangeKey(unsafe.Pointer(&keyResult))
	return keyResult.take(), keyResult.present != 0
}

func position(key []byte) []byte {
	kept := abi.Keep(key)
	rangePosition(kept.Pointer(), kept.Length(), unsafe.Pointer(&positionResult))
	return positionResult.Take()
}

func bounds() (start, end []byte) {
	rangeBounds(unsafe.Pointer(&boundsResult))
	return boundsResult.start.Take(), boundsResult.end.take()
}
