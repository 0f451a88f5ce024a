package typed

import (
	"time"

	"quorate"
	"quorate/caller"
)

// A Reader can read tables. It is a [*QueryContext] or a [Writer].
type Reader interface {
	// RoutingKey returns the key that tables are scoped to, or "" if there is none.
	RoutingKey() string
	indexes() *indexView
	lastRoute() *encodedRoute
}

// A Writer can read and change tables. It is a [*Context] or a [*Migration].
type Writer interface {
	Reader
	canWrite()
}

// A QueryContext gives a query read-only access to tables, and provides Group, Random and Log.
type QueryContext struct {
	quorate.Host
	route   string
	view    *indexView // nil until the call uses an index
	encoded encodedRoute
}

// RoutingKey returns the key that tables and scheduled calls are scoped to, or "" if there is none.
func (c *QueryContext) RoutingKey() string { return c.route }

// Caller returns the client's identity. It is nil without authentication, and outside commands and queries.
func (*QueryContext) Caller() *caller.Identity { return caller.Get() }

func (c *QueryContext) lastRoute() *encodedRoute { return &c.encoded }

func (c *QueryContext) indexes() *indexView {
	if c.view == nil {
		c.view = new(indexView)
	}
	return c.view
}

// A Context lets a command, scheduled method or callback change tables, emit events, schedule calls and send messages.
type Context struct {
	QueryContext
	// Time is the log time in UTC. It is the same on every replica, and never decreases.
	Time time.Time
	// Index is the index of the log entry.
	Index uint64
	// Ordinal is the call's zero-based position in the entry.
	Ordinal uint32
	// Attempt counts the attempts of a scheduled call or callback from 1. It is 0 in a command.
	Attempt int

	raw         *quorate.Context
	answer      *storedAnswer // nil unless the call is a callback
	hasEventKey bool
}

func newContext(raw *quorate.Context) *Context {
	return &Context{Time: time.UnixMilli(int64(raw.TimeMs)).UTC(), Index: raw.Index, Ordinal: raw.Ordinal, raw: raw}
}

func (*Context) canWrite() {}
