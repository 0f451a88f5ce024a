//go:build wasm

package admitusers

import (
	"unsafe"

	"quorate/internal/abi"
	"quorate/internal/gate"
)

//go:wasmimport quorate:machine/user@0.1.0 claims
func userClaims(result unsafe.Pointer)

// result is an option<string>. It is global because the stack may move while the host allocates.
var result struct {
	isSome uint8
	json   abi.Bytes
}

func init() {
	gate.Claims = func() []byte {
		userClaims(unsafe.Pointer(&result))
		if result.isSome == 0 {
			return nil
		}
		return result.json.Take()
	}
}
