// Package caller identifies the client that sent a command or query. Only a plugin that uses this package imports
// the host's caller interface, which older nodes do not provide.
package caller

// An Identity describes the token that authenticated a request. The host supplies it, so a client cannot forge it.
type Identity struct {
	// Tenant is empty for a token of the whole cluster.
	Tenant string `json:"tenant,omitempty"`
	// Name is the token's name.
	Name string `json:"name"`
	// Role is the token's role when the request was accepted, such as "read" or "write".
	Role string `json:"role"`
}

// Get returns the caller of the current command or query. It returns nil if the request was not authenticated, and
// in timers, proposed commands, migrations and lifecycle callbacks.
func Get() *Identity {
	return get()
}

// Claims returns the caller's selected claims as a JSON object, or nil unless the caller is an end user. Users can call
// a raw plugin only if it imports the package admitusers.
func Claims() []byte {
	return claims()
}
