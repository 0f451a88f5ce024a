//go:build wasm

package upgrade

import (
	"unsafe"

	"quorate"
	"quorate/internal/abi"
)

//go:wasmexport quorate:machine/upgrade@0.1.0#state-version
//lint:ignore U1000 The host calls it.
func exportStateVersion() uint32 {
	return exportedVersion
}

//go:wasmexport quorate:machine/upgrade@0.1.0#migrate
//lint:ignore U1000 The host calls it.
func exportMigrate(from uint32) unsafe.Pointer {
	return quorate.Outcome(exportedMigrate(from))
}

//go:wasmexport cabi_post_quorate:machine/upgrade@0.1.0#migrate
//lint:ignore U1000 The host calls it.
func exportMigratePost(unsafe.Pointer) {
	abi.End()
}
