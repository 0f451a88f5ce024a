// Package memory provides memory machines, which keep their state in their own fields and implement Save and Load. A
// rejection must leave the state unchanged, so validate a command before modifying the state.
package memory

import (
	"quorate"
	"quorate/internal/stream"
)

// A Machine keeps its state in its own fields.
type Machine interface {
	// Apply applies one committed command.
	Apply(context *quorate.Context, command []byte) ([]byte, error)
	// Query answers a read-only query.
	Query(host quorate.Host, request []byte) ([]byte, error)
	// Save serializes the whole state. It must return the same bytes on every replica.
	Save() ([]byte, error)
	// Load restores the state that Save returned. It is called on a fresh instance.
	Load(saved []byte) error
}

var exported Machine

// Export registers the plugin's state machine. Call it from an init function of package main.
func Export(machine Machine) {
	exported = machine
}

func save() error {
	saved, err := exported.Save()
	if err == nil {
		stream.Write(saved)
	}
	return err
}

func load() error {
	return exported.Load(Saved())
}

// Saved returns the snapshot of the previous plugin version. Call it only during a migration.
func Saved() []byte {
	return stream.ReadAll()
}
