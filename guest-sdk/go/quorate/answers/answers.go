// Package answers receives the outcomes of the messages that package outbox sends with a tag. Importing it exports the
// answers interface, which requires a cluster finalized at 0.4.0.
package answers

import "quorate"

// An Outcome is the result of a message at its receiver.
type Outcome uint32

const (
	// Unknown means that the message may or may not have been applied.
	Unknown Outcome = iota
	// Reply means that it was applied. The payload is the reply.
	Reply
	// LongReply means that it was applied, but the reply exceeds 32 KiB and is omitted.
	LongReply
	// Rejection means that it was not applied. The payload is the first 32 KiB of the rejection.
	Rejection
	// Trapped means that it was not applied, because the receiver trapped.
	Trapped
	// Refused means that it was not applied, because it sends messages itself and the receiver's outbox is full.
	Refused
)

// IsApplied reports whether the message was certainly applied. It is false for [Unknown].
func (outcome Outcome) IsApplied() bool {
	return outcome == Reply || outcome == LongReply
}

// IsNotApplied reports whether the message certainly had no effect. It is false for [Unknown].
func (outcome Outcome) IsNotApplied() bool {
	return outcome != Unknown && !outcome.IsApplied()
}

// An Answer reports the outcome of a message.
type Answer struct {
	// Origin and Tag are those of the message.
	Origin, Tag []byte
	Outcome     Outcome
	// Payload is the reply or the rejection, and empty for other outcomes.
	Payload []byte
}

// A Function handles an answer. It can write, emit events and change timers, but cannot send. A store machine accesses
// its state through store.Store{}.
//
// Answers can arrive in any order. After an error or a panic, the call is repeated with a backoff until it succeeds.
type Function func(context *quorate.Context, answer Answer) error

var exported Function

// Export registers the answer handler. Call it from an init function of package main.
func Export(answered Function) {
	exported = answered
}
