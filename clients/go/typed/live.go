package typed

import (
	"context"
	"iter"

	quorate "quorate/client"
)

// An Answer is a decoded result of a live query. It supersedes all earlier answers.
type Answer[R any] struct {
	quorate.Position
	Value R     // zero if Err is set
	Err   error // the rejection or trap, as [Query] returns it
}

// Live is like [quorate.Group.Live], with decoded answers. A [*DecodeError] also ends the iteration.
func Live[R any](ctx context.Context, g *Group, method string, args any) iter.Seq2[Answer[R], error] {
	request, err := encodeRequest(method, args)
	return func(yield func(Answer[R], error) bool) {
		if err != nil {
			yield(Answer[R]{}, err)
			return
		}
		for raw, err := range g.routed(method, request).Live(ctx, request) {
			answer := Answer[R]{Position: raw.Position, Err: g.convertError(raw.Err)}
			if err == nil && raw.Err == nil {
				answer.Value, err = unmarshal[R](raw.Payload, "the result of "+method)
			}
			if !yield(answer, err) || err != nil {
				return
			}
		}
	}
}
