//go:build wasm

package stream

import (
	"unsafe"

	"quorate/internal/abi"
)

//go:wasmimport quorate:machine/snapshot-stream@0.1.0 write
func streamWrite(data unsafe.Pointer, length uint32)

//go:wasmimport quorate:machine/snapshot-stream@0.1.0 read
func streamRead(limit uint32, result unsafe.Pointer)

// readResult is global because the stack may move while the host allocates.
var readResult abi.Bytes

func write(chunk []byte) {
	bytes := abi.Keep(chunk)
	streamWrite(bytes.Pointer(), bytes.Length())
}

func read(limit uint32) []byte {
	streamRead(limit, unsafe.Pointer(&readResult))
	return readResult.Take()
}
