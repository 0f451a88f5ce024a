package quorate

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
)

const (
	// A node that has not responded for this long, or for a quarter of the call's time, is suspect.
	maxSilence = 2 * time.Second
	// A retry with less time would probably turn a definite error into an unknown outcome.
	minRetryTime        = 50 * time.Millisecond
	maxAttemptsInFlight = 8
	maxWindowRefusals   = 3
)

// A call is a request and all its attempts.
//
// A silent node may be frozen or merely slow, so the call is hedged: it tries the other nodes while
// the first attempt stays in flight, and takes the first response.
type call struct {
	route
	deadline time.Time
	start    func(*attempt)     // sends an attempt, without blocking
	check    func(any) *failure // optional; turns a response into a failure
	closed   <-chan struct{}

	command    bool          // a lost response makes the outcome unknown
	atMostOnce bool          // the request must not be repeated once it may have arrived
	hedgeAfter time.Duration // delays hedging for a request that is expected to be slow
	keyedAt    time.Time     // when the idempotency key was first used; zero without a key

	inFlight       []*attempt
	windowRefusals int
	ambiguous      bool // an attempt may have been executed
}

// newCall prepares a call. The group is nil if any node can serve it.
func (c *Client) newCall(g *Group, deadline time.Time) call {
	return call{route: newRoute(c, g), deadline: deadline, closed: c.lifetime.Done()}
}

// invoke runs a call that is safe to repeat, and has a single response of type R.
func invoke[R any, P interface {
	*R
	proto.Message
}](ctx context.Context, c call, method string, requests ...proto.Message) (P, error) {
	c.start = func(a *attempt) { a.unary(ctx, method, P(new(R)), requests...) }
	response, err := c.run(ctx)
	if err != nil {
		return nil, err
	}
	return response.(P), nil
}

func (c *call) run(ctx context.Context) (any, error) {
	response, err := c.retry(ctx)
	for _, a := range c.inFlight {
		if !a.withdraw() {
			c.ambiguous = true
		}
		if a.cancel != nil {
			a.cancel()
		}
	}
	switch {
	case err == nil:
		return response, nil
	case c.command && c.ambiguous:
		return nil, &UnknownOutcomeError{Last: err}
	}
	return nil, err
}

func (c *call) retry(ctx context.Context) (any, *Error) {
	if err := c.ended(ctx); err != nil {
		return nil, err
	}
	finished := make(chan *attempt, maxAttemptsInFlight)
	silence := min(maxSilence, time.Until(c.deadline)/4)
	// While there is a current attempt, the timer measures its silence. Otherwise, it is the backoff.
	current := c.launch(finished)
	timer := time.NewTimer(silence)
	defer timer.Stop()
	wait := func(delay time.Duration) { timer.Reset(min(delay, time.Until(c.deadline))) }

	for {
		select {
		case <-ctx.Done():
			return nil, c.ended(ctx)
		case <-c.closed:
			return nil, c.ended(ctx)

		case a := <-finished:
			f := c.collect(a)
			if f == nil {
				return a.response, nil
			}
			if err := c.ended(ctx); err != nil {
				return nil, err
			}
			delay, ok := c.failed(a.node, f)
			if !c.mayRetry(a, f, ok) {
				return nil, f.err
			}
			if a == current {
				current = nil
				wait(delay)
			}

		case <-timer.C:
			if err := c.ended(ctx); err != nil {
				return nil, err
			}
			if current != nil {
				c.avoid(current.node)
				// Unless the request can be hedged, the call moves on only if nothing was sent.
				if (c.atMostOnce || time.Since(current.started) < c.hedgeAfter) && !current.withdraw() {
					wait(silence)
					continue
				}
			}
			if current = nil; time.Until(c.deadline) < minRetryTime {
				wait(minRetryTime)
			} else if current = c.launch(finished); current != nil {
				wait(silence)
			} else {
				wait(maxLeaderBackoff)
			}
		}
	}
}

// launch starts an attempt. It skips the next node and returns nil if that already has one in flight.
func (c *call) launch(finished chan<- *attempt) *attempt {
	n := c.next()
	busy := slices.ContainsFunc(c.inFlight, func(a *attempt) bool { return a.node == n })
	if busy || len(c.inFlight) == maxAttemptsInFlight {
		c.avoid(n)
		return nil
	}
	a := &attempt{node: n, started: time.Now(), deadline: c.deadline, finished: finished}
	c.inFlight = append(c.inFlight, a)
	c.start(a)
	return a
}

// collect records a finished attempt, and returns nil if it succeeded.
func (c *call) collect(a *attempt) *failure {
	c.inFlight = slices.DeleteFunc(c.inFlight, func(other *attempt) bool { return other == a })
	f := a.failure
	if f == nil && c.check != nil {
		f = c.check(a.response)
	}
	if f == nil && c.command && c.group != nil && c.group.leader.Load() != a.node {
		c.group.leader.Store(a.node)
	}
	if f != nil && f.kind == lost {
		c.ambiguous = true
	}
	return f
}

// ended returns an error if the call was canceled or is out of time.
func (c *call) ended(ctx context.Context) *Error {
	select {
	case <-c.closed:
		return interrupted(ErrClosed)
	default:
	}
	switch err := ctx.Err(); {
	case err == context.Canceled:
		return interrupted(err)
	case err != nil || time.Until(c.deadline) <= 0 || c.keyMayExpire():
		return c.timeout()
	}
	return nil
}

// mayRetry refines the route's verdict on a failure with what is known about the other attempts.
func (c *call) mayRetry(a *attempt, f *failure, retryable bool) bool {
	switch reason := f.err.Reason; {
	case c.atMostOnce && c.ambiguous:
		return false
	case reason == "NO_QUORUM", reason == "RIGHTS_OUTDATED":
		// A node waits for a quorum until shortly before the deadline. A retry in the remaining
		// time would only make the outcome unknown.
		return time.Until(a.deadline) > a.deadline.Sub(a.started)/5
	case reason == "SESSION_WINDOW_FULL":
		// This command may be what keeps later replies from being acknowledged. If it was certainly
		// not applied, Submit gives it a new sequence number.
		c.windowRefusals++
		return c.windowRefusals < maxWindowRefusals || c.ambiguous || len(c.inFlight) > 0
	case policyFor(reason) == tryEachNode:
		return retryable || len(c.inFlight) > 0
	}
	return retryable
}
