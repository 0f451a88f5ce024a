//go:build wasm

package caller

import (
	"unsafe"

	"quorate/internal/abi"
	"quorate/internal/gate"
)

//go:wasmimport quorate:machine/caller@0.1.0 get
func callerGet(result unsafe.Pointer)

// result is an option<identity>. It is global because the stack may move while the host allocates.
var result struct {
	known    uint8
	identity struct {
		hasTenant          uint8
		tenant, name, role abi.Bytes
	}
}

func get() *Identity {
	callerGet(unsafe.Pointer(&result))
	if result.known == 0 {
		return nil
	}
	found := &result.identity
	identity := &Identity{Name: string(found.name.Take()), Role: string(found.role.Take())}
	if found.hasTenant != 0 {
		identity.Tenant = string(found.tenant.Take())
	}
	return identity
}

func claims() []byte {
	if gate.Claims == nil {
		return nil
	}
	return gate.Claims()
}
