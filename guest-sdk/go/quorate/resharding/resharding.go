// Package resharding lets the ranges of a sharded group split and merge. Importing it exports the resharding
// interface. Package keyspace implements both functions for most store machines.
//
// Both functions must be deterministic. Their context has the log time and can change timers. Its index is 0, and it
// cannot emit events. After an error, the state is unchanged.
package resharding

import "quorate"

// A Release chooses a border at or above floor, removes the state of all positions from there upwards, and returns it
// as a slice of about size bytes. The border is floor if no state remains at or above it.
type Release func(context *quorate.Context, floor []byte, size int) (border, slice []byte, err error)

// An Adopt adds a slice to the state, and sets the timers that it needs.
type Adopt func(context *quorate.Context, slice []byte) error

var (
	exportedRelease Release
	exportedAdopt   Adopt
)

// Export registers both functions. Call it from an init function of package main.
func Export(release Release, adopt Adopt) {
	exportedRelease, exportedAdopt = release, adopt
}
