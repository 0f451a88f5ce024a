package typed

import (
	"fmt"
	"strings"

	"quorate/internal/codec"
	"quorate/outbox"
)

const (
	maxMessageBytes  = 64 << 10
	maxNamePartBytes = 63
	namePartRule     = "a name has 1 to 63 lowercase letters, digits and inner hyphens"
)

// A Remote is a command with arguments A and result R that a plugin can send as a message.
type Remote[A, R any] struct {
	named
	routingKey string
}

// NewRemote declares a command of a receiving plugin, as "quorate client generate --for-plugin" does. routingKey is the
// JSON name of the argument that routes it. If that is "", the field tagged as the routing key does, if there is one.
func NewRemote[A, R any](name, routingKey string) Remote[A, R] {
	return Remote[A, R]{named{name}, routingKey}
}

// Send sends the command to the group NAME or TENANT/NAME, unless the current call is rejected or traps. The callback
// receives the outcome under the current routing key, and may be nil.
//
// Send traps if the group's name or the routing key is invalid, or if the encoded command exceeds 64 KiB.
func (r Remote[A, R]) Send(ctx *Context, to string, args A, callback *BoundCallback[R]) {
	if r.name == "" {
		panic("the remote command is not defined; assign it the result of typed.NewRemote")
	}
	if first, second, hasTenant := strings.Cut(to, "/"); !isNamePart(first) || hasTenant && !isNamePart(second) {
		panic(fmt.Sprintf("invalid destination %.128q; use NAME or TENANT/NAME, or Fetch for an endpoint; %s", to, namePartRule))
	}
	command, encoded := codec.Request(r.name, args)
	field, key := r.routingKey, ""
	if field == "" {
		field = codec.For[A]().RoutingKey()
	}
	if field != "" {
		if key, _ = encoded.Get(field).(string); key == "" || len(key) > maxRoutingKeyBytes {
			panic(fmt.Sprintf("the routing key %s of %s must be a string of 1 to %d bytes", field, r.name, maxRoutingKeyBytes))
		}
	}
	ctx.send(to, key, command, callback.tagFor(ctx))
}

func (c *Context) send(to, key string, command, tag []byte) {
	if len(command) > maxMessageBytes {
		panic(fmt.Sprintf("the message to %s exceeds %d bytes; send several smaller ones", to, maxMessageBytes))
	}
	outbox.Send(outbox.Message{Origin: []byte(c.route), To: to, Key: []byte(key), Command: command, Tag: tag})
}

func isNamePart(name string) bool {
	return name != "" && len(name) <= maxNamePartBytes && name[0] != '-' && name[len(name)-1] != '-' &&
		strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}
