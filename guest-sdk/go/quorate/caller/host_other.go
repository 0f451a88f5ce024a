//go:build !wasm

package caller

import "quorate/internal/native"

func get() *Identity {
	if tenant, name, role, known := native.Current().Caller(); known {
		return &Identity{tenant, name, role}
	}
	return nil
}

func claims() []byte { return native.Claims() }
