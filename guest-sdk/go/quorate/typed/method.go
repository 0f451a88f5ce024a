package typed

import (
	"fmt"

	"quorate"
	"quorate/internal/codec"
)

const maxRoutingKeyBytes = 1024

type named struct{ name string }

// Name returns the name under which the definition appears in the plugin's description.
func (n named) Name() string { return n.name }

// A Command identifies a command with arguments A and result R in unit tests.
type Command[A, R any] struct {
	named
	access *accessList
}

// NewCommand defines a method that can change the state. A must be a struct.
func NewCommand[A, R any](p *Plugin, name, description string, run func(*Context, A) (R, error)) Command[A, R] {
	access := new(accessList)
	p.define(method(p, commands, name, description, access, run))
	return Command[A, R]{named{name}, access}
}

// A Query identifies a query with arguments A and result R in unit tests.
type Query[A, R any] struct {
	named
	access *accessList
}

// NewQuery defines a read-only method. A must be a struct.
func NewQuery[A, R any](p *Plugin, name, description string, run func(*QueryContext, A) (R, error)) Query[A, R] {
	access := new(accessList)
	p.define(method(p, queries, name, description, access, func(ctx *Context, args A) (R, error) {
		return run(&ctx.QueryContext, args)
	}))
	return Query[A, R]{named{name}, access}
}

func method[A, R any](
	p *Plugin, section section, name, description string, access *accessList, run func(*Context, A) (R, error),
) definition {
	p.routingKeys = append(p.routingKeys, func() string { return codec.Arguments[A]().RoutingKey() })
	describe := func(schemas *codec.Schemas) codec.Object {
		args := codec.Arguments[A]()
		return access.describe(codec.Object{}.With("args", schemas.Inline(args)).With("result", schemas.Of(codec.For[R]())).
			WithText("routingKey", args.RoutingKey()))
	}
	call := func(ctx *Context, args A, field, route string) ([]byte, error) {
		if ctx.route = route; field != "" && (route == "" || len(route) > maxRoutingKeyBytes) {
			return nil, InvalidArgument(field, fmt.Sprintf("a routing key must have 1 to %d bytes", maxRoutingKeyBytes))
		}
		if err := p.checkRoute(route, field); err != nil {
			return nil, err
		}
		result, err := run(ctx, args)
		if err != nil {
			return nil, err
		}
		return codec.Marshal(result, "the result of", name), nil
	}
	d := definition{section: section, name: name, description: description, describe: describe}
	d.run = func(ctx *Context, encoded codec.Object) ([]byte, error) {
		if err := access.check(name); err != nil {
			return nil, err
		}
		args, err := decodeArguments[A](encoded, true)
		if err != nil {
			return nil, err
		}
		field, route := codec.Arguments[A]().RoutingKey(), ""
		if field != "" {
			route = encoded.Get(field).(string)
		}
		return call(ctx, args, field, route)
	}
	d.accept = func(ctx *Context, text string) func() ([]byte, error) {
		if access.check(name) != nil {
			return nil
		}
		t, args := codec.Arguments[A](), new(A)
		if !t.ReadArguments(text, args) {
			return nil
		}
		return func() ([]byte, error) { return call(ctx, *args, t.RoutingKey(), t.RouteOf(args)) }
	}
	return d
}

func decodeArguments[A any](encoded codec.Object, strict bool) (args A, _ error) {
	if err := codec.Arguments[A]().Decode(encoded, &args, strict); err != nil {
		return args, InvalidArgument(err.Path(), err.Problem)
	}
	return args, nil
}

// An Event is a topic whose payloads have type P.
type Event[P any] struct{ named }

// NewEvent defines an event.
func NewEvent[P any](p *Plugin, name, description string) Event[P] {
	p.define(definition{events, name, description, describeAs[P]("payload"), nil, nil})
	return Event[P]{named{name}}
}

// Emit sends the event to the group's watchers under the call's routing key, unless the call is rejected or traps.
func (e Event[P]) Emit(ctx *Context, payload P) {
	if ctx.route != "" && !ctx.hasEventKey {
		quorate.SetEventKey([]byte(ctx.route))
		ctx.hasEventKey = true
	}
	ctx.raw.Emit(e.name, codec.Marshal(payload, "the event", e.name))
}
