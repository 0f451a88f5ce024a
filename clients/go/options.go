package quorate

import (
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	pb "quorate/client/quoratev1"
)

const (
	maxNameBytes  = 255
	maxKeyBytes   = 255
	maxTraceBytes = 1024
)

// A SubmitOption changes how [Group.Submit] deduplicates a command.
type SubmitOption func(*command)

// IdempotencyKey deduplicates a command by a key of 1 to 255 printable ASCII characters, instead of
// a session. For the group's idempotency_retention_ms, any client that submits the same key gets the
// first outcome. The same key with a different payload fails with IDEMPOTENCY_KEY_REUSED.
// An end user's keys are their own, and last for user_idempotency_retention_ms.
func IdempotencyKey(key string) SubmitOption {
	return func(c *command) { c.key, c.keyed = key, true }
}

// AtMostOnce submits a command without a session. A lost response then results in an
// [*UnknownOutcomeError] instead of a retry, unless the command has an [IdempotencyKey].
func AtMostOnce() SubmitOption {
	return func(c *command) { c.sessionless = true }
}

// A QueryOption relaxes the consistency of [Group.Query]. The last one applies.
type QueryOption func(*pb.QueryRequest)

// Lease lets a leader that holds a lease respond without contacting other replicas. The result is
// linearizable if clock drift stays within the cluster's lease margin.
func Lease() QueryOption { return consistency(pb.Consistency_CONSISTENCY_LEASE, 0) }

// Local reads one replica's state, however stale. It works without a quorum.
func Local() QueryOption { return consistency(pb.Consistency_CONSISTENCY_LOCAL, 0) }

// Bounded reads a state that is at most maxStaleness old, from one millisecond to one hour.
func Bounded(maxStaleness time.Duration) QueryOption {
	return consistency(pb.Consistency_CONSISTENCY_BOUNDED, max(maxStaleness, 0))
}

func consistency(level pb.Consistency, maxStaleness time.Duration) QueryOption {
	return func(r *pb.QueryRequest) { r.Consistency, r.MaxStalenessMs = level, uint64(maxStaleness.Milliseconds()) }
}

type traceKey struct{}

type trace struct{ parent, state string }

// WithTrace returns a context whose commands and queries carry these W3C Trace Context headers.
// The tracestate may be empty.
func WithTrace(ctx context.Context, traceparent, tracestate string) context.Context {
	return context.WithValue(ctx, traceKey{}, trace{traceparent, tracestate})
}

func (t trace) size() int { return len(t.parent) + len(t.state) }

func (t trace) outgoing(ctx context.Context) context.Context {
	if t.parent != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "traceparent", t.parent)
	}
	if t.state != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "tracestate", t.state)
	}
	return ctx
}

// validate refuses text that would break a batch stream for all its callers.
func (g *Group) validate(t trace) error {
	if g.name == "" || len(g.name) > maxNameBytes || !printable(g.name) {
		err := invalid("invalid group name %.200q: expected TENANT/NAME", g.name)
		err.Reason = "INVALID_NAME"
		return err
	}
	if len(g.routingKey.GetKey()) > maxRoutingKeyBytes {
		return invalid("a routing key must have at most %d bytes", maxRoutingKeyBytes)
	}
	if t.size() > maxTraceBytes || !printable(t.parent) || !printable(t.state) {
		return invalid("trace headers must have at most %d printable ASCII characters", maxTraceBytes)
	}
	return nil
}
