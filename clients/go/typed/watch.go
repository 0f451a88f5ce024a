package typed

import (
	"context"
	"iter"

	quorate "quorate/client"
)

// An Event is an event with its decoded payload. The generated type of each topic embeds it.
type Event[P any] struct {
	quorate.Event
	Value P
}

func (e *Event[P]) set(event quorate.Event) (err error) {
	e.Event = event
	e.Value, err = unmarshal[P](event.Payload, "the event "+event.Topic)
	return err
}

// DefineEvent makes watches deliver a topic as a T, which embeds [Event].
func DefineEvent[T quorate.Item, P interface {
	*T
	set(quorate.Event) error
}](g *Group, topic string) {
	g.events[topic] = func(event quorate.Event) (quorate.Item, error) {
		var item T
		err := P(&item).set(event)
		return item, err
	}
}

// A Snapshot is the decoded result of a followed query. It supersedes all earlier items.
type Snapshot[R any] struct {
	quorate.Snapshot
	Value R
}

// A Watch delivers events as their generated types. An event with an unknown topic stays a [quorate.Event].
type Watch struct {
	*quorate.Watch
	group *Group
}

// Watch is like [quorate.Group.Watch], with typed events.
func (g *Group) Watch(ctx context.Context, options ...quorate.WatchOption) (*Watch, error) {
	watch, err := g.untyped.Watch(ctx, options...)
	if err != nil {
		return nil, err
	}
	return &Watch{watch, g}, nil
}

// Next is like [quorate.Watch.Next]. After a [*DecodeError], it continues with the following item.
func (w *Watch) Next() (quorate.Item, error) { return w.group.convertItem(w.Watch.Next()) }

// All is like [quorate.Watch.All]. A [*DecodeError] also ends the iteration.
func (w *Watch) All() iter.Seq2[quorate.Item, error] {
	return func(yield func(quorate.Item, error) bool) {
		for item, err := range w.Watch.All() {
			if item, err = w.group.convertItem(item, err); !yield(item, err) || err != nil {
				return
			}
		}
	}
}

// Follow yields a query's result as a [Snapshot], and then the later events with one of the topics, or with any
// topic if none is given. If events are lost, it yields a new Snapshot. The iteration ends after the first error.
// With [FollowByKey], a query that declares a routing key skips the events of other keys.
func Follow[R any](ctx context.Context, g *Group, method string, args any, topics ...string) iter.Seq2[quorate.Item, error] {
	request, err := encodeRequest(method, args)
	return func(yield func(quorate.Item, error) bool) {
		if err != nil {
			yield(nil, err)
			return
		}
		options := []quorate.WatchOption{quorate.Topics(topics...)}
		if key, ok := g.declaredKey(method, request); ok && g.followByKey {
			options = append(options, quorate.Key([]byte(key)))
		}
		for item, err := range g.routed(method, request).FollowWith(ctx, request, options...) {
			if snapshot, ok := item.(quorate.Snapshot); ok {
				var value R
				value, err = unmarshal[R](snapshot.Payload, "the result of "+method)
				item = Snapshot[R]{snapshot, value}
			}
			if item, err = g.convertItem(item, err); !yield(item, err) || err != nil {
				return
			}
		}
	}
}

func (g *Group) convertItem(item quorate.Item, err error) (quorate.Item, error) {
	if event, ok := item.(quorate.Event); ok && g.events[event.Topic] != nil {
		item, err = g.events[event.Topic](event)
	}
	if err != nil {
		return nil, g.convertError(err)
	}
	return item, nil
}
