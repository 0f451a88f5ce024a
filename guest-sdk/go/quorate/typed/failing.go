package typed

import (
	"bytes"

	"quorate"
	"quorate/internal/codec"
	"quorate/internal/gate"
	"quorate/store"
)

const (
	// The last slot's timer. While that slot is empty, it runs the sweep that retries failing calls after an upgrade.
	sweepTimer = slots - 1
	// The first attempt of a call may still be waiting for its timer.
	minFailingAttempts = 2

	retryMethod, cancelMethod = "$retry", "$cancel"
)

func loadFailingCall(route, id string) (call, bool) {
	c, found := loadCall(route, id)
	return c, found && c.attempts >= minFailingAttempts
}

// retry repeats the last attempt now, so that the call gets no closer to giving up.
func (c call) retry(raw *quorate.Context) {
	if c.due > raw.TimeMs {
		rawStore.Delete(c.indexKey())
		c.due, c.attempts = raw.TimeMs, c.attempts-1
		c.save()
	}
	dispatchBy(raw, raw.TimeMs)
}

// operate runs an operator's command, and replies whether the call was failing.
func operate(raw *quorate.Context, method string, encoded codec.Object) ([]byte, error) {
	if err := checkOperator(method); err != nil {
		return nil, err
	}
	args, err := decodeArguments[struct {
		Key string `json:"key"`
		ID  string `json:"id"`
	}](encoded, true)
	if err != nil {
		return nil, err
	}
	c, isFailing := loadFailingCall(args.Key, args.ID)
	switch {
	case !isFailing:
		return []byte("false"), nil
	case method == retryMethod:
		c.retry(raw)
	default:
		c.remove()
	}
	return []byte("true"), nil
}

// checkOperator does not link the interface caller, which changes who may repeat a command.
func checkOperator(method string) error {
	if gate.Role == nil {
		const message = `the plugin cannot check roles; upgrade to a version with import _ "quorate/typed/operators"`
		return &Rejection{Code: forbidden, Message: message}
	}
	if role := gate.Role(); role != "" && role != "publish" && role != "admin" {
		return &Rejection{Code: forbidden, Message: method + " needs the publish role"}
	}
	return nil
}

func sweep(raw *quorate.Context) {
	cursor, found := rawStore.Get([]byte(sweepKey))
	if !found {
		return
	}
	rawStore.Delete([]byte(sweepKey))
	for _, entry := range waitingCalls(raw, cursor, slots) {
		cursor = entry.Key
		route, rest := cutRoute(string(cursor[len(dueAfter(0)):]))
		id, _, _ := cutText(rest)
		if c, isFailing := loadFailingCall(route, id); isFailing {
			c.retry(raw)
		}
	}
	sweepBelow(raw, cursor)
}

func sweepBelow(raw *quorate.Context, cursor []byte) {
	if len(waitingCalls(raw, cursor, 1)) > 0 {
		rawStore.Put([]byte(sweepKey), cursor)
		// Only the dispatcher knows that a slot's call has had its attempt.
		if _, isTaken := rawStore.Get(slotKey(sweepTimer)); isTaken {
			dispatchBy(raw, raw.TimeMs)
		} else {
			raw.SetTimer(sweepTimer, raw.TimeMs)
		}
	}
}

func resumeSweep(raw *quorate.Context, usedSlots int) {
	if _, found := rawStore.Get([]byte(sweepKey)); !found {
		return
	}
	if usedSlots == slots {
		setDispatcher(raw, raw.TimeMs)
	} else {
		rawStore.Delete(slotKey(sweepTimer))
		raw.SetTimer(sweepTimer, raw.TimeMs)
	}
}

// waitingCalls descends, because a call that fails again moves up, and must not be found twice.
func waitingCalls(raw *quorate.Context, cursor []byte, limit uint32) []store.Pair {
	if start := dueAfter(raw.TimeMs); bytes.Compare(start, cursor) < 0 {
		return rawStore.Scan(start, cursor, limit, true)
	}
	return nil
}
