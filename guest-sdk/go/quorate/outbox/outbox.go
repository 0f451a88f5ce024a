// Package outbox sends messages to other keys, groups and endpoints. Package answers receives their outcomes.
// Only a plugin that uses this package imports the host's outbox interface, which requires a cluster finalized at 0.4.0.
package outbox

// A Message is a command for another key, group or endpoint. The command has at most 64 KiB, and the keys and the tag
// 4,096 bytes each.
type Message struct {
	// Origin is the sending routing key, which this range must own. An unsharded group can use any key.
	Origin []byte
	// To is NAME for a group of the same tenant, TENANT/NAME with that tenant's grant, or endpoint:NAME for an HTTP
	// request. The message waits until the receiver exists.
	To string
	// Key is the receiving routing key. It may be empty if the receiver is not sharded.
	Key []byte
	// Command is what the receiver's Apply gets.
	Command []byte
	// Tag is returned with the outcome, and requires answers.Export. If it is empty, no outcome is reported.
	Tag []byte
}

// Send sends a message if and only if the current command or timer succeeds. A group runs it at most once, and
// messages from one origin to one key in order. An endpoint may receive it repeatedly, and in any order.
//
// Send traps in other calls, if the message is invalid, and beyond 256 messages or 1 MiB in one call.
func Send(message Message) {
	send(message)
}
