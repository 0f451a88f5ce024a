// Package access names the kinds of callers that a typed method can allow:
//
//	var hold = typed.NewCommand(plugin, "hold", "Holds a seat.", holdSeat).Allow(access.User)
//
// A plugin imports the host's interfaces user and caller if it imports this package.
package access

import (
	"quorate"
	_ "quorate/admitusers" // the typed SDK checks every request, and guard covers all other machines
	"quorate/caller"
	"quorate/internal/gate"
	"quorate/store"
	"quorate/typed"
)

var (
	// Group is a message from a group.
	Group = gate.Kind{Name: "group"}
	// Token is a request with an API token, or without a caller.
	Token = gate.Kind{Name: "token"}
	// User is an end user.
	User = gate.Kind{Name: "user"}
)

func init() { store.Guard(guard) }

// guard closes a raw machine to users. It may wrap a typed plugin, or share a package with one, and checks no access.
func guard(machine store.Machine) store.Machine {
	if _, isTyped := machine.(*typed.Plugin); isTyped {
		return machine
	}
	return closed{machine}
}

const refusal = `{"code":"FORBIDDEN","message":"users can call a typed plugin only if store.Export does not replace it"}`

type closed struct{ machine store.Machine }

func (c closed) Apply(context *quorate.Context, state store.Store, command []byte) ([]byte, error) {
	if caller.Claims() != nil {
		return nil, quorate.RejectBytes([]byte(refusal))
	}
	return c.machine.Apply(context, state, command)
}

func (c closed) Query(host quorate.Host, state store.View, request []byte) ([]byte, error) {
	if caller.Claims() != nil {
		return nil, quorate.RejectBytes([]byte(refusal))
	}
	return c.machine.Query(host, state, request)
}
