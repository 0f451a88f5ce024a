// Package admitusers opens a raw plugin to end users. The plugin must then check the caller of every command and query.
// Import it only from package main:
//
//	import _ "quorate/admitusers"
//
// It has no API, so that no plugin imports it for another purpose. [caller.Claims] returns a user's claims.
package admitusers

import _ "quorate/typed/operators" // links the interface caller, which the interface user requires
