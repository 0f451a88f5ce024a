package quorate

import (
	"context"
	"iter"
	"time"
)

// Follow yields the reply to a linearizable query as a [Snapshot], and then every later [Event] with
// one of the topics, or with any topic if none is given. If events are lost, it starts over with a
// new Snapshot, so it works with and without retention. In a sharded group, the snapshot is that of
// the routing key's range, and the events are those of all ranges.
//
// The iteration ends after the first error. Once there has been a snapshot, Follow waits out any
// outage, and fails only with a permanent error or when the context ends.
func (g *Group) Follow(ctx context.Context, query []byte, topics ...string) iter.Seq2[Item, error] {
	return g.FollowWith(ctx, query, Topics(topics...))
}

// FollowWith is like [Group.Follow], with the filters [Topics] and [Key]. Other options are invalid.
// Key does not route the query: use [Group.ForKey] for that.
func (g *Group) FollowWith(ctx context.Context, query []byte, options ...WatchOption) iter.Seq2[Item, error] {
	var chosen watchOptions
	for _, option := range options {
		option(&chosen)
	}
	return func(yield func(Item, error) bool) {
		if chosen.progress || len(chosen.starts) > 0 {
			yield(nil, invalid("following supports neither a starting point nor progress items"))
			return
		}
		var delay backoff
		started, more := false, true
		for {
			err := g.followUntilGap(ctx, query, options, func(item Item) bool {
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

func (g *Group) followUntilGap(ctx context.Context, query []byte, options []WatchOption, yield func(Item) bool) error {
	var w *Watch
	deadline := time.Now().Add(g.client.config.Timeout)
	// The watch starts first, so that no event falls between the two. After a redirect it starts again,
	// because the reply would also reflect events of the key's previous range.
	state, err := g.routed(ctx, deadline, notDeduplicated, func(owner *Group) (state Reply, err error) {
		if w, err = g.Watch(ctx, options...); err != nil {
			return state, err
		}
		if state, err = owner.query(ctx, time.Now().Add(g.client.config.Timeout), query); err != nil {
			w.Close()
		}
		return state, err
	})
	if err != nil {
		return err
	}
	defer w.Close()
	if !yield(Snapshot{Index: state.Index, Payload: state.Payload}) {
		return nil
	}
	for {
		item, err := w.Next()
		event, ok := item.(Event)
		inSnapshot := (event.Range == 0 || event.Range == state.Range) && event.Index <= state.Index
		if !ok || !inSnapshot && !yield(event) {
			return err
		}
	}
}
