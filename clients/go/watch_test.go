package quorate_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	quorate "quorate/client"
)

var retention = &quorate.Limits{EventRetentionMs: new(uint64(3_600_000))}

func watch(t *testing.T, group *quorate.Group, options ...quorate.WatchOption) *quorate.Watch {
	t.Helper()
	w, err := group.Watch(t.Context(), options...)
	check(t, err)
	return w
}

func wantEvent(t *testing.T, w *quorate.Watch, payload string) quorate.Event {
	t.Helper()
	item, err := w.Next()
	event, _ := item.(quorate.Event)
	if event.Topic != "changed" || string(event.Payload) != payload || event.Cursor != w.Cursor() {
		t.Fatalf("got %+v, %v; want event %s", item, err, payload)
	}
	return event
}

func TestWatchStartingPoints(t *testing.T) {
	_, counter := startCounter(t, retention)
	increment(t, counter, "1")
	second := increment(t, counter, "2")
	increment(t, counter, "3")
	live := watch(t, counter)
	increment(t, counter, "4")
	first := wantEvent(t, watch(t, counter, quorate.FromOldest()), "1")
	wantEvent(t, watch(t, counter, quorate.After(first.Cursor)), "2")
	wantEvent(t, watch(t, counter, quorate.AfterIndex(second.Index)), "3")
	if wantEvent(t, live, "4"); !live.Retained() {
		t.Error("the watch does not report retention")
	}
}

func TestWatchResumesBeforeItsFirstEvent(t *testing.T) {
	server, counter := startCounter(t, retention)
	p := startProxy(t, server.Address)
	w := watch(t, connect(t, quorate.Config{Addresses: []string{p.address}}))
	p.drop.Store(new(func() {}))
	_, err := counter.Submit(t.Context(), []byte("add "+marker+"0"))
	check(t, err)
	increment(t, counter, marker+"1")
	wantEvent(t, w, marker+"0")
	if wantEvent(t, w, marker+"1"); p.drop.Load() != nil {
		t.Error("the connection did not break")
	}
}

func TestWatchEnds(t *testing.T) {
	server, counter := startCounter(t, nil)
	wantEnd := func(w *quorate.Watch, end func(), want error) {
		t.Helper()
		go end()
		if _, err := w.Next(); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	w, err := counter.Watch(ctx)
	check(t, err)
	wantEnd(w, cancel, context.Canceled)
	w = watch(t, counter)
	wantEnd(w, w.Close, quorate.ErrClosed)
	wantEnd(watch(t, counter), func() { server.Client.Close() }, quorate.ErrClosed)
}

func TestConsumer(t *testing.T) {
	_, counter := startCounter(t, retention)
	ctx := t.Context()
	wantPending := func(want uint64) {
		t.Helper()
		list, err := counter.Consumers(ctx)
		if len(list) != 1 || list[0].PendingEvents != want || list[0].OldestPending.IsZero() != (want == 0) {
			t.Fatalf("got %+v, %v; want %d pending events", list, err, want)
		}
	}
	increment(t, counter, "1")
	increment(t, counter, "2")
	if created, err := counter.CreateConsumer(ctx, "mail", quorate.ConsumerConfig{FromOldest: true}); !created {
		t.Fatalf("not created: %v", err)
	}
	mail := quorate.FromConsumer("mail")
	check(t, counter.Acknowledge(ctx, "mail", wantEvent(t, watch(t, counter, mail), "1").Cursor))
	wantEvent(t, watch(t, counter, mail), "2")
	wantPending(1)

	item, err := watch(t, counter, mail, quorate.Topics("other"), quorate.WithProgress()).Next()
	check(t, err)
	progress, _ := item.(quorate.Progress)
	check(t, counter.Acknowledge(ctx, "mail", progress.Cursor))
	wantPending(0)

	if deleted, err := counter.DeleteConsumer(ctx, "mail"); !deleted {
		t.Fatalf("not deleted: %v", err)
	}
	_, err = counter.Watch(ctx, mail)
	wantReason(t, err, "CONSUMER_NOT_FOUND")
}

func TestFollow(t *testing.T) {
	_, counter := startCounter(t, nil)
	increment(t, counter, "1")
	var got []string
	want := []string{"snapshot 1", "event 2", "event 3"}
	for item, err := range counter.Follow(t.Context(), get, "changed") {
		check(t, err)
		switch item := item.(type) {
		case quorate.Snapshot:
			got = append(got, "snapshot "+string(item.Payload))
		case quorate.Event:
			got = append(got, "event "+string(item.Payload))
		}
		if len(got) == len(want) {
			break
		}
		_, err = counter.Submit(t.Context(), add)
		check(t, err)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
