// Package gate lets the SDK check callers without linking the host's interfaces for them.
package gate

// The package admitusers sets these during initialization, so they are nil exactly if the plugin does not import the
// interface user.
var (
	// Claims returns a user's claims, or nil for another caller.
	Claims func() []byte
	// Role returns the caller's role, or "" if there is no caller.
	Role func() string
)

// A Kind is a kind of caller. The package access has its values.
type Kind struct{ Name string }
