//go:build wasm

package resharding

import (
	"unsafe"

	"quorate"
	"quorate/internal/abi"
	"quorate/internal/stream"
)

//go:wasmexport quorate:machine/resharding@0.1.0#release
//lint:ignore U1000 The host calls it.
func exportRelease(timeMs uint64, floor unsafe.Pointer, length, size uint32) unsafe.Pointer {
	border, slice, err := exportedRelease(&quorate.Context{TimeMs: timeMs}, abi.At(floor, length), int(size))
	if err != nil {
		return quorate.Outcome(err)
	}
	stream.Write(slice)
	abi.Collect(len(slice))
	return quorate.Answer(border, nil)
}

//go:wasmexport cabi_post_quorate:machine/resharding@0.1.0#release
//lint:ignore U1000 The host calls it.
func exportReleasePost(unsafe.Pointer) {
	abi.End()
}

//go:wasmexport quorate:machine/resharding@0.1.0#adopt
//lint:ignore U1000 The host calls it.
func exportAdopt(timeMs uint64) unsafe.Pointer {
	slice := stream.ReadAll()
	err := exportedAdopt(&quorate.Context{TimeMs: timeMs}, slice)
	abi.Collect(len(slice))
	return quorate.Outcome(err)
}

//go:wasmexport cabi_post_quorate:machine/resharding@0.1.0#adopt
//lint:ignore U1000 The host calls it.
func exportAdoptPost(unsafe.Pointer) {
	abi.End()
}
