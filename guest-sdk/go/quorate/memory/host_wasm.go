//go:build wasm

package memory

import (
	"unsafe"

	"quorate"
	"quorate/internal/abi"
)

//go:wasmexport quorate:machine/machine@0.1.0#apply
//lint:ignore U1000 The host calls it.
func exportApply(index uint64, ordinal uint32, timeMs uint64, data unsafe.Pointer, length uint32) unsafe.Pointer {
	context := &quorate.Context{Index: index, Ordinal: ordinal, TimeMs: timeMs}
	return quorate.Answer(exported.Apply(context, abi.At(data, length)))
}

//go:wasmexport cabi_post_quorate:machine/machine@0.1.0#apply
//lint:ignore U1000 The host calls it.
func exportApplyPost(unsafe.Pointer) {
	abi.End()
}

//go:wasmexport quorate:machine/machine@0.1.0#query
//lint:ignore U1000 The host calls it.
func exportQuery(data unsafe.Pointer, length uint32) unsafe.Pointer {
	return quorate.Answer(exported.Query(quorate.Host{}, abi.At(data, length)))
}

//go:wasmexport cabi_post_quorate:machine/machine@0.1.0#query
//lint:ignore U1000 The host calls it.
func exportQueryPost(unsafe.Pointer) {
	abi.End()
}

//go:wasmexport quorate:machine/snapshot@0.1.0#save
//lint:ignore U1000 The host calls it.
func exportSave() unsafe.Pointer {
	return quorate.Outcome(save())
}

//go:wasmexport cabi_post_quorate:machine/snapshot@0.1.0#save
//lint:ignore U1000 The host calls it.
func exportSavePost(unsafe.Pointer) {
	abi.End()
}

//go:wasmexport quorate:machine/snapshot@0.1.0#load
//lint:ignore U1000 The host calls it.
func exportLoad() unsafe.Pointer {
	return quorate.Outcome(load())
}

//go:wasmexport cabi_post_quorate:machine/snapshot@0.1.0#load
//lint:ignore U1000 The host calls it.
func exportLoadPost(unsafe.Pointer) {
	abi.End()
}
