// Package timers calls a machine when its timers fire. Importing it exports the timers interface.
package timers

import "quorate"

// A Function is called when a timer is due. A store machine accesses its state through store.Store{}.
type Function func(context *quorate.Context, id uint64) error

var exported Function

// Export registers the timer handler. Call it from an init function of package main.
func Export(fired Function) {
	exported = fired
}
