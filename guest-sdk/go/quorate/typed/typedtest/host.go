package typedtest

import (
	"bytes"
	"maps"
	"slices"

	"quorate/caller"
)

// minTimerDelayMs is the default of a group's timer_delay_ms_min.
const minTimerDelayMs = 10

// upgradeTimer fires during an upgrade between plugins that both request it, as typed plugins do.
const upgradeTimer = 1<<31 - 1

// maxKeyBytes is the default of a group's key_bytes_max, which also applies to the bounds of a scan.
const maxKeyBytes = 4 << 10

// The limits on the messages of one call.
const (
	maxSends     = 256
	maxSentBytes = 1 << 20
)

// state is everything that a failed call rolls back.
type state struct {
	pairs  [][2][]byte // sorted by key
	timers map[uint64]uint64
	events []event
	outbox []*Message // pending, oldest first
}

type event struct {
	topic   string
	payload []byte
	key     *string // shared by the events of one call
}

func (s state) clone() state {
	return state{slices.Clone(s.pairs), maps.Clone(s.timers), s.events, s.outbox}
}

// A host serves the imports of one call.
type host struct {
	harness *Harness
	kind    callKind
	state
	eventKey  *string
	caller    *caller.Identity
	delivered *Message // nil unless the call runs a message
	sentBytes int
}

func (h *Harness) newHost(kind callKind) *host {
	return &host{harness: h, kind: kind, state: h.state.clone(), eventKey: new(string), caller: h.Caller}
}

type callKind int

const (
	commandCall callKind = iota
	queryCall
	internalCall // a timer, answer or migration, which has no caller
)

func (h *host) Group() (uint64, string) { return h.harness.Group.ID, h.harness.Group.Name }
func (h *host) Random() uint64          { return h.harness.random.Uint64() }
func (h *host) Log(line string)         { h.harness.t.Log(line) }
func (h *host) CancelTimer(id uint64)   { delete(h.timers, id) }

func (h *host) SetTimer(id, atMs uint64) { h.timers[id] = max(atMs, h.harness.timeMs+minTimerDelayMs) }

func (h *host) Emit(topic string, payload []byte) {
	h.events = append(h.events, event{topic, payload, h.eventKey})
}

func (h *host) SetEventKey(key []byte) { *h.eventKey = string(key) }

func (h *host) Claims() []byte {
	if _, _, role, _ := h.Caller(); role != "user" {
		return nil
	}
	if h.caller != h.harness.user {
		return []byte("{}")
	}
	return []byte(h.harness.claims)
}

func (h *host) Caller() (tenant, name, role string, known bool) {
	if c := h.caller; c != nil && h.kind != internalCall {
		return c.Tenant, c.Name, c.Role, true
	}
	return "", "", "", false
}

func (h *host) RoutingKey() (key []byte, routed bool) {
	if h.delivered == nil {
		return nil, false
	}
	return []byte(h.delivered.Key), true
}

func (h *host) Send(origin []byte, to string, key, command, tag []byte) {
	if h.kind == queryCall {
		panic("a query cannot send")
	}
	h.outbox = append(h.outbox, &Message{string(origin), to, string(key), string(command), string(tag)})
	h.sentBytes += len(origin) + len(to) + len(key) + len(command) + len(tag)
	if len(h.outbox)-len(h.harness.state.outbox) > maxSends || h.sentBytes > maxSentBytes {
		panic("a call can send at most 256 messages, and 1 MiB in total")
	}
}

func (h *host) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(h.pairs, key, func(pair [2][]byte, key []byte) int { return bytes.Compare(pair[0], key) })
}

func (h *host) bounds(start, end []byte) (from, to int) {
	from, _ = h.find(start)
	if to = len(h.pairs); end != nil {
		to, _ = h.find(end)
	}
	return from, max(from, to)
}

func (h *host) Get(key []byte) ([]byte, bool) {
	if i, found := h.find(key); found {
		return bytes.Clone(h.pairs[i][1]), true
	}
	return nil, false
}

func (h *host) Put(key, value []byte) {
	h.replace(key, append(bytes.Clone(key), 0), [2][]byte{bytes.Clone(key), bytes.Clone(value)})
}

func (h *host) DeleteRange(start, end []byte) { h.replace(start, end) }

func (h *host) replace(start, end []byte, pairs ...[2][]byte) {
	if h.kind == queryCall {
		panic("a query cannot write to the store")
	}
	from, to := h.bounds(start, end)
	h.pairs = slices.Replace(h.pairs, from, to, pairs...)
}

func (h *host) Scan(start, end []byte, limit int, reverse bool) (pairs [][2][]byte) {
	if max(len(start), len(end)) > maxKeyBytes {
		panic("a key is limited to 4096 bytes")
	}
	from, to := h.bounds(start, end)
	for i := range min(limit, to-from) {
		pair := h.pairs[from+i]
		if reverse {
			pair = h.pairs[to-1-i]
		}
		pairs = append(pairs, [2][]byte{bytes.Clone(pair[0]), bytes.Clone(pair[1])})
	}
	return pairs
}
