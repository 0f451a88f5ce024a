package quorate

import (
	"crypto/rand"
	"time"
)

// An end user's idempotency key may expire after five minutes, so a later retry could apply twice.
const maxUserRetryTime = 4 * time.Minute

// isUser reports whether the token is known to be an end user's JWT, which permits no sessions, range maps or Batch.
func (c *Client) isUser() bool { return c.userRefusal.Load() != nil }

func (e *Error) deniedToUsers() bool {
	return e.Reason == "PERMISSION_DENIED" && e.Metadata["jwt"] == "user"
}

// detectUser reports whether a call was refused because the caller is an end user, and remembers that.
func (c *Client) detectUser(err error) bool {
	refusal, ok := err.(*Error)
	if !ok || !refusal.deniedToUsers() {
		return false
	}
	c.acceptsKeys.Store(true) // Only a finalized cluster has users.
	c.userRefusal.Store(refusal)
	return true
}

// forUser returns a copy that has an idempotency key in place of a ticket, and ends before the key expires.
func (c command) forUser() *command {
	if !c.keyed {
		c.key, c.keyed = rand.Text(), true
	}
	if limit := time.Now().Add(maxUserRetryTime); limit.Before(c.deadline) {
		c.deadline = limit
	}
	return &c
}

// keyMayExpire reports whether it is too late to send an end user's command again. The deadline is not
// enough, because its clock stops while the device sleeps.
func (c *call) keyMayExpire() bool {
	return !c.keyedAt.IsZero() && c.client.isUser() && time.Since(c.keyedAt.Round(0)) > maxUserRetryTime
}
