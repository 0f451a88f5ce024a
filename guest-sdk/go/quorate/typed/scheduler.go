package typed

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"quorate"
	"quorate/internal/codec"
)

const (
	// slots is the number of timers that run calls. The dispatcher's timer follows them.
	slots           = 32
	dispatcherTimer = slots

	maxRequestBytes = 64 << 10
	maxOverdueMs    = 60_000
	firstRetryMs    = 1000
	maxRetryMs      = 3_600_000
	// maxDoublings is enough to reach maxRetryMs, and prevents overflow.
	maxDoublings = 12
)

// A Scheduled is a method with arguments A that only the plugin itself can call.
type Scheduled[A any] struct{ named }

// NewScheduled defines a scheduled method. A must be a struct. A call that fails is undone, and retried after a delay
// that doubles from one second to one hour.
func NewScheduled[A any](p *Plugin, name, description string, run func(*Context, A) error) Scheduled[A] {
	p.define(scheduledMethod(scheduled, name, description, run))
	return Scheduled[A]{named{name}}
}

func scheduledMethod[A any](section section, name, description string, run func(*Context, A) error) definition {
	describe := func(schemas *codec.Schemas) codec.Object {
		entry := codec.Object{}.With("args", schemas.Inline(codec.Arguments[A]()))
		if section == callbacks {
			entry = entry.With("callback", true)
		}
		return entry
	}
	return definition{section, name, description, describe, func(ctx *Context, encoded codec.Object) ([]byte, error) {
		// Like a row, a stored call may have fields that this version no longer knows.
		args, err := decodeArguments[A](encoded, false)
		if err != nil {
			return nil, err
		}
		return nil, run(ctx, args)
	}, nil}
}

// Schedule calls the method at or soon after a log time, under the current routing key. It replaces any call with the
// same ID under that key. It traps if the encoded call exceeds 64 KiB.
func (s Scheduled[A]) Schedule(ctx *Context, id string, at time.Time, args A) {
	encoded := codec.Arguments[A]().Encode(args, "the arguments of", s.name).(codec.Object)
	request := codec.Append(nil, codec.Object{}.With("method", s.name).With("args", encoded))
	switch field := codec.Arguments[A]().RoutingKey(); {
	case s.name == "":
		panic("the scheduled method is not defined; assign it the result of typed.NewScheduled")
	case len(request) > maxRequestBytes:
		panic(fmt.Sprintf("the call of %s exceeds %d bytes; keep large values in a table", s.name, maxRequestBytes))
	case !codec.ValidTime(at):
		panic(fmt.Sprintf("the time for %s is outside the years 0001 to 9999", s.name))
	case field != "" && encoded.Get(field) != ctx.route:
		panic(fmt.Sprintf("%s runs under the current routing key %q, but its argument %s differs", s.name, ctx.route, field))
	}
	ctx.Cancel(id)
	due := uint64(max(at.UnixMilli(), int64(ctx.raw.TimeMs)))
	call{route: ctx.route, id: id, due: due, request: request}.save()
	dispatchBy(ctx.raw, due)
}

// dispatchBy ensures that the dispatcher runs by a time that is not in the past.
func dispatchBy(raw *quorate.Context, due uint64) {
	// Setting a timer postpones it by the group's minimum delay, so a dispatcher that fires in time is left alone.
	if set, found := rawStore.Get([]byte(dispatcherKey)); !found || quorate.FromOrdered(set) > due {
		setDispatcher(raw, due)
	} else if quorate.FromOrdered(set)+maxOverdueMs < raw.TimeMs {
		setDispatcher(raw, raw.TimeMs)
	}
}

// Cancel removes the scheduled call with an ID under the current routing key, if there is one.
func (c *Context) Cancel(id string) {
	if pending, found := loadCall(c.route, id); found {
		pending.remove()
	}
}

type call struct {
	route, id string
	due       uint64
	attempts  uint32
	request   []byte // or an encoded storedAnswer
}

func (c call) key() []byte {
	return []byte(routesPrefix + encodeRoute(c.route) + callTag + encodeText(c.id))
}

func (c call) indexKey() []byte {
	return []byte(duePrefix + string(quorate.Ordered(c.due)) + encodeRoute(c.route) + encodeText(c.id))
}

func loadCall(route, id string) (call, bool) {
	c := call{route: route, id: id}
	stored, found := rawStore.Get(c.key())
	if found {
		c.due, c.attempts, c.request = quorate.FromOrdered(stored), binary.BigEndian.Uint32(stored[8:]), stored[12:]
	}
	return c, found
}

func (c call) save() {
	rawStore.Put(c.key(), append(binary.BigEndian.AppendUint32(quorate.Ordered(c.due), c.attempts), c.request...))
	rawStore.Put(c.indexKey(), nil)
}

func (c call) remove() {
	rawStore.Delete(c.key())
	rawStore.Delete(c.indexKey())
}

// dueAfter returns the start of the index entries that are due after a time.
func dueAfter(timeMs uint64) []byte { return append([]byte(duePrefix), quorate.Ordered(timeMs+1)...) }

func slotKey(slot uint64) []byte { return append([]byte(slotsPrefix), byte(slot)) }

func setDispatcher(raw *quorate.Context, atMs uint64) {
	rawStore.Put([]byte(dispatcherKey), quorate.Ordered(atMs))
	raw.SetTimer(dispatcherTimer, atMs)
}

// Fire handles a host timer. It ignores timers that an untyped predecessor left behind.
func (p *Plugin) Fire(raw *quorate.Context, timer uint64) error {
	if timer < slots {
		return encodeError(p.runSlot(raw, timer))
	}
	switch timer {
	case dispatcherTimer:
		dispatchDue(raw)
	case upgradeTimer, firstUpgradeTimer:
		sweepBelow(raw, dueAfter(raw.TimeMs+maxRetryMs))
		p.upgradeIndexes(raw, timer == upgradeTimer)
	case buildTimer:
		p.continueBuild(raw)
	}
	return nil
}

// dispatchDue gives each due call a timer of its own. It stores the retry in advance, because a failed call cannot.
func dispatchDue(raw *quorate.Context) {
	notDue := dueAfter(raw.TimeMs)
	due := rawStore.Scan([]byte(duePrefix), notDue, slots, false)
	for slot, entry := range due {
		route, rest := cutRoute(string(entry.Key[len(notDue):]))
		id, _, _ := cutText(rest)
		rawStore.Delete(entry.Key)
		if c, found := loadCall(route, id); found {
			c.due = raw.TimeMs + min(uint64(firstRetryMs)<<min(c.attempts, maxDoublings), maxRetryMs)
			c.attempts++
			c.save()
			rawStore.Put(slotKey(uint64(slot)), c.key())
			raw.SetTimer(uint64(slot), raw.TimeMs)
		}
	}
	if next := rawStore.Scan([]byte(duePrefix), []byte(slotsPrefix), 1, false); len(next) > 0 {
		setDispatcher(raw, max(quorate.FromOrdered(next[0].Key[len(duePrefix):]), raw.TimeMs))
	} else {
		rawStore.Delete([]byte(dispatcherKey))
	}
	resumeSweep(raw, len(due))
}

func (p *Plugin) runSlot(raw *quorate.Context, slot uint64) error {
	key, found := rawStore.Get(slotKey(slot))
	if !found {
		if slot == sweepTimer {
			sweep(raw)
		}
		return nil
	}
	rawStore.Delete(slotKey(slot))
	route, rest := cutRoute(string(key[len(routesPrefix):]))
	id, _, _ := cutText(rest[len(callTag):])
	c, found := loadCall(route, id)
	if !found || c.attempts == 0 {
		return nil // canceled or replaced since it was dispatched
	}
	c.remove()
	ctx := newContext(raw)
	ctx.route, ctx.Attempt = route, int(c.attempts)
	section, request := scheduled, c.request
	if ctx.answer = decodeAnswer(request); ctx.answer != nil {
		section, request = callbacks, ctx.answer.tag
	}
	_, err := p.dispatch(section, ctx, request)
	var rejection *Rejection
	if errors.As(err, &rejection) {
		ctx.Log(quorate.Warn, "scheduled call %q was rejected in attempt %d, and will be retried: %s: %v",
			id, c.attempts, rejection.Code, err)
	}
	return err
}
