// Package typed builds a plugin from ordinary functions and structs. Declare the plugin, and its methods, tables,
// indexes, events and rejections, as package-level variables of package main:
//
//	var plugin = typed.NewPlugin()
//	var totals = typed.NewTable[string, int](plugin, "totals")
//	var add = typed.NewCommand(plugin, "add", "Adds to a total.", func(ctx *typed.Context, args addArgs) (int, error) {
//		total, _ := totals.Get(ctx, args.Name)
//		totals.Put(ctx, args.Name, total+args.Amount)
//		return total + args.Amount, nil
//	})
//
// Struct fields are named by their json tags. A field is required unless it is a pointer, or has the option omitempty
// or omitzero. The tag description:"..." documents a field, and quorate:"routingKey" scopes a method's tables and
// scheduled calls to that argument.
//
// A method rejects a request by returning a [Rejection]. Any other error, or a panic, traps. Both undo the method's
// changes. Keep all state in tables, because each log entry runs on a fresh instance.
package typed

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"

	"quorate"
	"quorate/answers"
	"quorate/caller"
	"quorate/internal/codec"
	"quorate/outbox"
	"quorate/resharding"
	"quorate/store"
	"quorate/timers"
	"quorate/upgrade"
)

// None is the type of absent arguments, results and payloads.
type None = codec.None

// A Decimal is an exact number such as "-19.90", as a string of at most 100 characters without an exponent. The zero
// value is encoded as "0". For arithmetic, use SetString and FloatString of big.Rat.
type Decimal = codec.Decimal

// JSON is the text of any JSON value, such as a union in a stub. The zero value is encoded as null.
type JSON = codec.JSON

// Tuple makes the struct that embeds it a JSON array of its other fields.
type Tuple = codec.Tuple

// An Enum is a string type with a fixed set of values.
type Enum interface {
	// EnumValues returns all valid values. It is called on the zero value.
	EnumValues() []string
}

// A Plugin is a set of definitions. Its methods Apply, Query, Fire, Answered, Migrate, Release and Adopt are the
// host's entry points.
type Plugin struct {
	definitions []definition
	hasKeys     []func() bool // whether each command and query has a routing key
	tables      []importer
	indexes     []*index // sorted by table, then by name
	version     uint32
	migrate     func(*Migration) error
}

// A section is a kind of definition, named as in the plugin's description.
type section string

const (
	commands   section = "commands"
	queries    section = "queries"
	scheduled  section = "scheduled"
	callbacks  section = "callbacks" // described under scheduled
	events     section = "events"
	rejections section = "rejections"
	tables     section = "tables"
)

// A definition defers all reflection, because package initialization runs for every new instance.
type definition struct {
	section           section
	name, description string
	describe          func(*codec.Schemas) codec.Object
	run               func(*Context, codec.Object) ([]byte, error) // nil unless it is a method
	// accept returns a call of a command or query whose arguments can be read directly. Otherwise it returns nil, and run
	// takes the parsed request.
	accept func(ctx *Context, args string) func() ([]byte, error)
}

var exported bool

// NewPlugin creates the component's plugin, and exports it to the host. Only unit tests may create more than one.
func NewPlugin() *Plugin {
	p := new(Plugin)
	if runtime.GOARCH == "wasm" {
		if exported {
			panic("typed.NewPlugin was called twice; pass one plugin to all definitions")
		}
		exported = true
		reserveMemory()
	}
	p.export()
	return p
}

func (p *Plugin) export() {
	if runtime.GOARCH == "wasm" {
		store.Export(p)
		answers.Export(p.Answered)
		runtime.KeepAlive(outbox.Send) // every typed plugin imports outbox, even if it never sends
		resharding.Export(p.Release, p.Adopt)
		timers.Export(p.Fire)
		upgrade.Export(p.version, p.Migrate)
	}
}

func (p *Plugin) define(d definition) { p.definitions = append(p.definitions, d) }

// Apply runs an encoded command.
func (p *Plugin) Apply(raw *quorate.Context, _ store.Store, command []byte) ([]byte, error) {
	reply, err := p.dispatch(commands, newContext(raw), command)
	return reply, encodeError(err)
}

// Query runs an encoded query.
func (p *Plugin) Query(_ quorate.Host, _ store.View, request []byte) ([]byte, error) {
	reply, err := p.dispatch(queries, new(Context), request)
	return reply, encodeError(err)
}

func (p *Plugin) dispatch(section section, ctx *Context, request []byte) ([]byte, error) {
	if name, args, ok := codec.SplitRequest(request); ok && name != "$describe" {
		if d := p.find(section, name); d != nil && d.accept != nil {
			if call := d.accept(ctx, args); call != nil {
				return p.invoke(ctx, call)
			}
		}
	}
	name, args, err := parseRequest(request)
	if err != nil {
		return nil, InvalidArgument("", err.Error()+`; send {"method": NAME, "args": {...}}`)
	}
	if section == queries && name == "$describe" {
		if _, err := decodeArguments[None](args, true); err != nil {
			return nil, err
		}
		return p.describe()
	}
	if d := p.find(section, name); d != nil {
		return p.invoke(ctx, func() ([]byte, error) { return d.run(ctx, args) })
	}
	if section == commands && (name == retryMethod || name == cancelMethod) {
		return operate(ctx.raw, name, args)
	}
	if section == commands && name == importMethod {
		return p.importRows(ctx, args)
	}
	if caller.Claims() != nil {
		return nil, &Rejection{Code: unknownMethod, Message: fmt.Sprintf("unknown method %.64q", name)}
	}
	var known []string
	for _, d := range p.definitions {
		if d.section == section {
			known = append(known, d.name)
		}
	}
	return nil, &Rejection{Code: unknownMethod, Message: fmt.Sprintf("unknown method %.64q; %s: %v", name, section, known)}
}

func (p *Plugin) find(section section, name string) *definition {
	for i := range p.definitions {
		if d := &p.definitions[i]; d.name == name && d.section == section {
			return d
		}
	}
	return nil
}

func (p *Plugin) invoke(ctx *Context, call func() ([]byte, error)) (_ []byte, err error) {
	if len(p.indexes) > 0 {
		defer ctx.indexes().catchAbort(&err)
	}
	return call()
}

func parseRequest(request []byte) (string, codec.Object, error) {
	parsed, err := codec.Parse(bytes.TrimPrefix(request, []byte("\ufeff")))
	if err != nil {
		return "", nil, err
	}
	envelope, _ := parsed.(codec.Object)
	name, hasName := envelope.Get("method").(string)
	args, hasArgs := envelope.Get("args").(codec.Object)
	if !hasName || !hasArgs && envelope.Get("args") != nil || !envelope.HasOnly("method", "args") {
		return "", nil, errors.New("malformed request")
	}
	return name, args, nil
}
