// Package gate lets the SDK check callers without linking the host's interfaces for them.
package gate

// These are set during initialization: Role by the package operators, and both by the package admitusers.
var (
	// Claims returns a user's claims, or nil for another caller.
	Claims func() []byte
	// Role returns the caller's role, or "" if there is no caller.
	Role func() string
)

// A Kind is a kind of caller. The package access has its values.
type Kind struct{ Name string }
