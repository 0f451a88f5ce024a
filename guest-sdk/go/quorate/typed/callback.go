package typed

import (
	"encoding/binary"
	"fmt"
	"slices"

	"quorate"
	"quorate/answers"
	"quorate/internal/codec"
)

const (
	maxTagBytes = 4 << 10
	// answerMarker starts a stored answer, and cannot start a request.
	answerMarker = 0
	// answerHeaderBytes covers the marker, the outcome and the tag's length.
	answerHeaderBytes = 6
)

// A Callback is a method with arguments A that receives the outcome of a message with result R.
type Callback[A, R any] struct{ named }

// NewCallback defines a callback. A must be a struct, and R is [HTTPResponse] for [Context.Fetch]. As with a scheduled
// method, a call that fails is undone and retried, so do not return the outcome's rejection.
func NewCallback[A, R any](p *Plugin, name, description string, run func(*Context, A, Outcome[R]) error) Callback[A, R] {
	p.define(scheduledMethod(callbacks, name, description, func(ctx *Context, args A) error {
		status, rejection := ctx.answer.classify()
		return run(ctx, args, Outcome[R]{status, rejection, *ctx.answer})
	}))
	return Callback[A, R]{named{name}}
}

// A BoundCallback is a callback together with its arguments, for a message with result R.
type BoundCallback[R any] struct {
	name, routingKey string
	args             codec.Object
	tag              []byte
}

// With binds the arguments that the callback will receive. It traps if the encoded call exceeds 4 KiB.
func (c Callback[A, R]) With(args A) *BoundCallback[R] {
	if c.name == "" {
		panic("the callback is not defined; assign it the result of typed.NewCallback")
	}
	tag, encoded := codec.Request(c.name, args)
	if len(tag) > maxTagBytes {
		panic(fmt.Sprintf("the call of the callback %s exceeds %d bytes; keep large values in a table", c.name, maxTagBytes))
	}
	return &BoundCallback[R]{c.name, codec.Arguments[A]().RoutingKey(), encoded, tag}
}

func (b *BoundCallback[R]) tagFor(ctx *Context) []byte {
	if b == nil {
		return nil
	}
	if field := b.routingKey; field != "" && b.args.Get(field) != ctx.route {
		panic(fmt.Sprintf("%s runs under the current routing key %q, but its argument %s differs", b.name, ctx.route, field))
	}
	return b.tag
}

// Answered schedules the callback of a message. It runs none of the plugin's methods, so that one that fails cannot
// hold up the outbox.
func (*Plugin) Answered(raw *quorate.Context, answer answers.Answer) error {
	c := call{route: string(answer.Origin), id: fmt.Sprintf("$answer.%d.%d", raw.Index, raw.Ordinal), due: raw.TimeMs}
	// A call that moved here from another range can have the same position.
	for rawStore.Has(c.key()) {
		c.id += "+"
	}
	c.request = storedAnswer{answer.Outcome, answer.Tag, answer.Payload}.encode()
	c.save()
	dispatchBy(raw, c.due)
	return nil
}

type storedAnswer struct {
	outcome      answers.Outcome
	tag, payload []byte
}

func (a storedAnswer) encode() []byte {
	header := binary.BigEndian.AppendUint32([]byte{answerMarker, byte(a.outcome)}, uint32(len(a.tag)))
	return slices.Concat(header, a.tag, a.payload)
}

// decodeAnswer returns nil for the request of a scheduled method.
func decodeAnswer(stored []byte) *storedAnswer {
	if len(stored) < answerHeaderBytes || stored[0] != answerMarker {
		return nil
	}
	tagBytes, rest := binary.BigEndian.Uint32(stored[2:]), stored[answerHeaderBytes:]
	return &storedAnswer{answers.Outcome(stored[1]), rest[:tagBytes], rest[tagBytes:]}
}
