// Package lifecycle notifies a machine of changes in its replica's status. Importing it exports the lifecycle
// interface.
package lifecycle

import "quorate"

// Callbacks holds the lifecycle callbacks, each of which is optional. They run on a separate instance and cannot
// change replicated state directly. To change it, propose a command. A store machine can read its state through
// store.View{}.
type Callbacks struct {
	LeaderStart            func(callback *quorate.Callback, term uint64)
	LeaderStop             func(callback *quorate.Callback, term uint64)
	StartFollowing         func(callback *quorate.Callback, leader, term uint64)
	StopFollowing          func(callback *quorate.Callback, leader, term uint64)
	ConfigurationCommitted func(callback *quorate.Callback, index uint64, voters, learners []uint64)
	Error                  func(callback *quorate.Callback, message string)
	Shutdown               func(callback *quorate.Callback)
}

var exported Callbacks

// Export registers the callbacks. Call it from an init function of package main.
func Export(callbacks Callbacks) {
	exported = callbacks
}
