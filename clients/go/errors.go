package quorate

import (
	"context"
	"errors"
	"fmt"
)

// ErrClosed is wrapped by the error of a call whose client or watch was closed.
var ErrClosed = errors.New("the client or watch is closed")

// An Error means that Quorate refused a request or could not be reached. A command that fails with
// an Error was not applied and will not be. Management and consumer calls may have taken effect,
// and are safe to repeat.
type Error struct {
	// Reason is a stable code from the manual's error reference, such as "GROUP_NOT_FOUND",
	// or "CANCELLED" if the caller canceled the context or closed the client.
	Reason   string
	Message  string            // what failed
	Cause    string            // why this usually happens
	Remedy   string            // what to do about it
	Metadata map[string]string // details from the node, which depend on the reason

	wrapped error
}

func (e *Error) Error() string {
	return fmt.Sprintf("quorate: %s: %s (remedy: %s)", e.Reason, e.Message, e.Remedy)
}

// Unwrap returns the local error behind e, such as a context error or [ErrClosed], if there is one.
func (e *Error) Unwrap() error { return e.wrapped }

// An UnknownOutcomeError means that a command may have been applied, or may be applied later or
// never. Submitting it again can apply it twice, unless it has an [IdempotencyKey].
type UnknownOutcomeError struct {
	// Last is the error that ended the retries. It says nothing about earlier attempts,
	// so errors.As deliberately does not find it.
	Last *Error
}

func (e *UnknownOutcomeError) Error() string {
	return "quorate: the request may or may not have been applied: " + e.Last.Message
}

// Is reports whether the retries were ended by target, such as a context error or [ErrClosed].
func (e *UnknownOutcomeError) Is(target error) bool { return errors.Is(e.Last.wrapped, target) }

// A RejectionError means that the plugin refused a command or query. The state is unchanged.
// Payload holds the plugin's explanation.
type RejectionError Reply

func (e *RejectionError) Error() string {
	return fmt.Sprintf("quorate: rejected by the plugin: %.200q", e.Payload)
}

// A TrapError means that the plugin crashed or exceeded a limit. The state is unchanged.
type TrapError struct {
	Position
	Kind     string // such as "instruction" or "out_of_fuel"
	Message  string
	Repeated bool // see [Reply]
}

func (e *TrapError) Error() string {
	return fmt.Sprintf("quorate: the plugin trapped (%s): %s", e.Kind, e.Message)
}

// wrapping returns a copy, because one error can be shared by all requests of a batch.
func (e *Error) wrapping(err error) *Error {
	wrapper := *e
	wrapper.wrapped = err
	return &wrapper
}

// reasonOf returns the reason of the last attempt, or "" if err is nil or comes from the plugin.
func reasonOf(err error) string {
	switch err := err.(type) {
	case *Error:
		return err.Reason
	case *UnknownOutcomeError:
		return err.Last.Reason
	}
	return ""
}

func nodeError(reason, message string, metadata map[string]string) *Error {
	return &Error{Reason: reason, Message: message, Cause: metadata["cause"], Remedy: metadata["cure"], Metadata: metadata}
}

func invalid(format string, args ...any) *Error {
	return &Error{
		Reason:  "INVALID_ARGUMENT",
		Message: fmt.Sprintf(format, args...),
		Cause:   "an argument is malformed or out of range",
		Remedy:  "correct the argument",
	}
}

func unreachable(address, detail string) *Error {
	return &Error{
		Reason:  "UNREACHABLE",
		Message: fmt.Sprintf("no response from the node at %s: %s", address, detail),
		Cause:   "the node is down, the address is wrong, or the TLS handshake failed",
		Remedy:  "check the node, its address and the TLS settings",
	}
}

func unexpected(message string) *Error {
	return &Error{
		Reason:  "INTERNAL",
		Message: message,
		Cause:   "the server is not a Quorate node, or runs an older release than this client",
		Remedy:  "check the address and the node's version",
	}
}

func unsupported(message string) *Error {
	return &Error{
		Reason:  "NOT_FINALIZED",
		Message: message,
		Cause:   "the node runs a release before 0.3.0",
		Remedy:  "upgrade all nodes, and then run `quorate cluster finalize`",
	}
}

// interrupted converts a context error or ErrClosed.
func interrupted(err error) *Error {
	if errors.Is(err, context.DeadlineExceeded) {
		return &Error{
			Reason:  "DEADLINE_EXCEEDED",
			Message: "no response before the deadline",
			Cause:   "the cluster is slow or unreachable, or the timeout is too short",
			Remedy:  "check the cluster, or allow more time",
			wrapped: err,
		}
	}
	return &Error{
		Reason:  "CANCELLED",
		Message: err.Error(),
		Cause:   "the application canceled the context, or closed the client or watch",
		Remedy:  "use an active context and an open client",
		wrapped: err,
	}
}
