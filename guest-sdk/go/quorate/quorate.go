// Package quorate is the SDK for writing replicated state machines in Go.
//
// Every replica applies the same committed commands in log order, so a state machine must be deterministic. Export
// either a store machine (package store) or a memory machine (package memory) from an init function of package main.
// If in doubt, start with a store machine. The packages timers, lifecycle, upgrade, resharding and answers export
// optional interfaces. Package outbox sends messages to other keys and groups.
//
// Apply and Query return the reply, or an error from [Reject] to reject the request. Any other error, or a panic,
// fails the command with TRAPPED, leaves the state unchanged, and is written to the node's log.
//
// A machine may depend only on its state, its parameters and its context. time.Now returns the log time, and printed
// output goes to the node's log. There is no file or network access. Do not start goroutines that outlive a call, or
// depend on map iteration order.
package quorate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"quorate/internal/abi"
)

// A Rejection is an application-level error that is returned to the client.
type Rejection struct {
	// Answer is the payload that the client receives.
	Answer []byte
}

func (rejection *Rejection) Error() string {
	return string(rejection.Answer)
}

// Reject returns a [Rejection] with a formatted message.
func Reject(format string, values ...any) error {
	return &Rejection{fmt.Appendf(nil, format, values...)}
}

// RejectBytes returns a [Rejection] with a binary payload.
func RejectBytes(answer []byte) error {
	return &Rejection{answer}
}

// Ordered encodes a number as 8 big-endian bytes, so that keys sort in numeric order.
func Ordered(number uint64) []byte {
	return binary.BigEndian.AppendUint64(nil, number)
}

// FromOrdered decodes 8 bytes produced by [Ordered].
func FromOrdered(bytes []byte) uint64 {
	return binary.BigEndian.Uint64(bytes)
}

// A Level is the severity of a log message.
type Level uint32

// Log levels.
const (
	Trace Level = iota
	Debug
	Info
	Warn
	Error
)

// A Group identifies the group that the machine runs in.
type Group struct {
	ID uint64
	// Name is TENANT/NAME.
	Name string
}

// A Host provides the host functions that are available in every call.
type Host struct{}

// Group returns the group that the machine runs in.
func (Host) Group() Group {
	return group()
}

// Random returns the next pseudorandom number. It is the same on every replica, so do not use it for secrets.
func (Host) Random() uint64 {
	return random()
}

// Log writes a message to the node's log. Invalid UTF-8 is replaced with U+FFFD.
func (Host) Log(level Level, format string, values ...any) {
	log(level, toValidUTF8(fmt.Appendf(nil, format, values...)))
}

// A Context provides the log position and host functions to a command, timer or answer handler.
type Context struct {
	Host
	// Index is the index of the log entry.
	Index uint64
	// Ordinal is the command's zero-based position in the entry.
	Ordinal uint32
	// TimeMs is the log time in milliseconds since the Unix epoch. It is the same on every replica and never decreases.
	TimeMs uint64
}

// Emit emits an event to the group's watchers. The topic must be UTF-8. The event is discarded if the command is
// rejected or traps.
func (*Context) Emit(topic string, payload []byte) {
	emit([]byte(topic), payload)
}

// SetEventKey sets the routing key of all events of the current command, timer or answer, so that a watch of another key
// skips them. The last key counts, and a command's own routing key takes precedence. It traps in other calls, and if the
// key exceeds 4,096 bytes.
//
// Only a plugin that calls it imports the host's event-key interface, which requires a cluster finalized at 0.4.0.
func SetEventKey(key []byte) {
	// Not a method of Context, because the linker keeps unused methods in a program that calls methods by reflection.
	setEventKey(key)
}

// SetTimer sets a timer (see package timers) for log time atMs, in milliseconds since the Unix epoch. It replaces any
// timer with the same ID.
func (*Context) SetTimer(id, atMs uint64) {
	setTimer(id, atMs)
}

// CancelTimer cancels a timer. It does nothing if the timer is not set.
func (*Context) CancelTimer(id uint64) {
	cancelTimer(id)
}

// A Callback provides host functions to a lifecycle callback.
type Callback struct {
	Host
}

// Propose proposes a command. It traps unless this replica is the leader.
func (*Callback) Propose(command []byte) {
	propose(command)
}

// toValidUTF8 replaces invalid bytes with U+FFFD, because log messages and error strings must be valid UTF-8.
func toValidUTF8(text []byte) []byte {
	if utf8.Valid(text) {
		return text
	}
	return []byte(string([]rune(string(text))))
}

// Outcome converts a result with a string error to the component ABI. It is for the SDK's own packages.
func Outcome(err error) abi.Lowered {
	var rejection *Rejection
	if errors.As(err, &rejection) {
		err = &Rejection{toValidUTF8(rejection.Answer)}
	}
	return Answer(nil, err)
}

// Answer converts a reply or an error to the component ABI. It is for the SDK's own packages.
func Answer(reply []byte, err error) abi.Lowered {
	var rejection *Rejection
	switch {
	case err == nil:
		return abi.Answer(reply, false)
	case errors.As(err, &rejection):
		return abi.Answer(rejection.Answer, true)
	default:
		log(Error, toValidUTF8([]byte(err.Error())))
		panic(err)
	}
}
