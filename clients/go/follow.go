package quorate

import (
	"context"
	"iter"
)

// Follow yields the reply to a linearizable query as a [Snapshot], and then every later [Event] with
// one of the topics, or with any topic if none is given. If events are lost, it starts over with a
// new Snapshot, so it works with and without retention.
//
// The iteration ends after the first error. Once there has been a snapshot, Follow waits out any
// outage, and fails only with a permanent error or when the context ends.
func (g *Group) Follow(ctx context.Context, query []byte, topics ...string) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		var delay backoff
		started, more := false, true
		for {
			err := g.followUntilGap(ctx, query, topics, func(item Item) bool {
				if _, ok := item.(Event); ok {
					delay = backoff{}
				}
				started, more = true, yield(item, nil)
				return more
			})
			if !more {
				return
			}
			gap := err == nil || reasonOf(err) == "EVENTS_GONE" || reasonOf(err) == "CURSOR_UNKNOWN"
			outage := started && transient(err) && ctx.Err() == nil
			if !gap && !outage {
				yield(nil, err)
				return
			}
			delay.sleep(ctx, maxBackoff)
		}
	}
}

func (g *Group) followUntilGap(ctx context.Context, query []byte, topics []string, yield func(Item) bool) error {
	// The watch starts first, so that no event falls between the two.
	w, err := g.Watch(ctx, Topics(topics...))
	if err != nil {
		return err
	}
	defer w.Close()
	queryCtx, cancel := context.WithTimeout(ctx, g.client.config.Timeout)
	state, err := g.Query(queryCtx, query)
	cancel()
	if err != nil || !yield(Snapshot{Index: state.Index, Payload: state.Payload}) {
		return err
	}
	for {
		item, err := w.Next()
		if event, ok := item.(Event); !ok || event.Index > state.Index && !yield(event) {
			return err
		}
	}
}
