// Package typedtest runs a typed plugin under "go test", without a node or WebAssembly. Calls use the real codec,
// tables, indexes and scheduler. Fuel and the group's limits are not enforced.
package typedtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"quorate"
	"quorate/caller"
	"quorate/internal/codec"
	"quorate/internal/native"
	"quorate/store"
	"quorate/typed"
)

// A Harness simulates one group. It is not safe for concurrent use, but parallel tests can each have their own.
type Harness struct {
	// Caller is the caller of later commands and queries. It is nil initially.
	Caller *caller.Identity
	// Group is the group that the plugin sees.
	Group quorate.Group

	t             testing.TB
	plugin        *typed.Plugin
	state         state
	index, timeMs uint64
	random        *rand.PCG
	user          *caller.Identity // the caller to whom claims belong
	claims        string
}

// A Trap reports that the plugin panicked, or returned an error that is not a rejection.
type Trap struct{ Message string }

func (t *Trap) Error() string { return "the plugin trapped: " + t.Message }

// New creates an empty group at 2026-01-01T00:00:00Z. It fails the test if a definition is invalid. The plugin's log
// goes to the test's log.
func New(t testing.TB, plugin *typed.Plugin) *Harness {
	t.Helper()
	h := &Harness{
		Group: quorate.Group{ID: 1, Name: "test/group"}, t: t, plugin: plugin, state: state{timers: map[uint64]uint64{}},
		timeMs: uint64(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()), random: rand.NewPCG(1, 1),
	}
	if err := validate(plugin); err != nil {
		t.Fatal(err)
	}
	return h
}

func validate(plugin *typed.Plugin) error {
	_, err := plugin.Query(quorate.Host{}, store.View{}, []byte(`{"method":"$describe"}`))
	return err
}

// SetUser sets Caller to an end user of the group's tenant. It fails the test unless claims is a JSON object.
func (h *Harness) SetUser(issuer, subject, claims string) {
	h.t.Helper()
	if codec.Members([]byte(claims)) == nil {
		h.t.Fatalf("the claims %q are not a JSON object", claims)
	}
	tenant, _, _ := strings.Cut(h.Group.Name, "/")
	h.Caller = &caller.Identity{Tenant: tenant, Name: "user:" + issuer + ":" + subject, Role: "user"}
	h.user, h.claims = h.Caller, claims
}

// Submit runs a command. After a [*typed.Rejection] or [*Trap], the state is unchanged.
func Submit[A, R any](h *Harness, command typed.Command[A, R], args A) (R, error) {
	return call[R](h.SubmitJSON, command.Name(), args)
}

// Query runs a query. It fails with a [*typed.Rejection] or [*Trap].
func Query[A, R any](h *Harness, query typed.Query[A, R], args A) (R, error) {
	return call[R](h.QueryJSON, query.Name(), args)
}

func call[R, A any](send func(string) (string, error), name string, args A) (result R, _ error) {
	encoded := codec.Arguments[A]().Encode(args, "the arguments of", name)
	reply, err := send(string(codec.Append(nil, codec.Object{}.With("method", name).With("args", encoded))))
	if err != nil {
		return result, err
	}
	return codec.Unmarshal[R]([]byte(reply))
}

// Events returns the payloads of all events of one kind so far, oldest first.
func Events[P any](h *Harness, kind typed.Event[P]) (payloads []P) {
	h.t.Helper()
	for _, event := range h.state.events {
		if event.topic == kind.Name() {
			payload, err := codec.Unmarshal[P](event.payload)
			if err != nil {
				h.t.Fatalf("event %s: %v", event.topic, err)
			}
			payloads = append(payloads, payload)
		}
	}
	return payloads
}

// EventKeys returns the routing key of each event that [Events] returns, or "" for an event without one.
func EventKeys[P any](h *Harness, kind typed.Event[P]) (keys []string) {
	for _, event := range h.state.events {
		if event.topic == kind.Name() {
			keys = append(keys, *event.key)
		}
	}
	return keys
}

// SubmitJSON is like [Submit] for an encoded request, which may be invalid.
func (h *Harness) SubmitJSON(request string) (string, error) {
	return h.run(commandCall, func() ([]byte, error) { return h.plugin.Apply(h.entry(), store.Store{}, []byte(request)) })
}

// QueryJSON is like [Query] for an encoded request, which may be invalid.
func (h *Harness) QueryJSON(request string) (string, error) {
	return h.run(queryCall, func() ([]byte, error) { return h.plugin.Query(quorate.Host{}, store.View{}, []byte(request)) })
}

// Now returns the log time.
func (h *Harness) Now() time.Time { return time.UnixMilli(int64(h.timeMs)).UTC() }

// Advance moves the log time forward, and runs the scheduled calls that become due, including retries. It returns
// their joined errors. As on a node, a call runs 10 to 20 ms after it is due, or later if more than 32 are waiting.
// The build of an index takes one step every 10 ms.
func (h *Harness) Advance(duration time.Duration) error {
	if duration < 0 {
		return errors.New("the log time cannot decrease")
	}
	var failures []error
	for end := h.timeMs + uint64(duration.Milliseconds()); ; {
		timer, due := uint64(0), end+1
		for id, at := range h.state.timers {
			if at < due || at == due && id < timer {
				timer, due = id, at
			}
		}
		if h.timeMs = min(due, end); due > end {
			return errors.Join(failures...)
		}
		delete(h.state.timers, timer)
		_, err := h.run(internalCall, func() ([]byte, error) { return nil, h.plugin.Fire(h.entry(), timer) })
		failures = append(failures, err)
	}
}

// Upgrade switches to another plugin, takes the first step of building its new indexes, and runs its migration if the
// state versions differ. [Harness.Advance] continues the build. After an error, the plugin and the state are unchanged.
func (h *Harness) Upgrade(plugin *typed.Plugin) error {
	err := validate(plugin)
	if err == nil {
		_, err = h.run(internalCall, func() ([]byte, error) {
			err := plugin.Fire(&quorate.Context{Index: h.index, TimeMs: h.timeMs}, upgradeTimer)
			if from := h.plugin.StateVersion(); err == nil && from != plugin.StateVersion() {
				err = plugin.Migrate(from)
			}
			return nil, err
		})
	}
	if err == nil {
		h.plugin = plugin
	}
	return err
}

// Access lets a test prepare or inspect tables and the raw store directly, as a migration can. The function must not
// call the harness.
func (h *Harness) Access(access func(*typed.Migration)) {
	host := h.newHost(internalCall)
	native.Run(host, func() { access(&typed.Migration{From: h.plugin.StateVersion()}) })
	h.state = host.state
}

func (h *Harness) entry() *quorate.Context {
	h.index++
	return &quorate.Context{Index: h.index, TimeMs: h.timeMs}
}

func (h *Harness) run(kind callKind, call func() ([]byte, error)) (string, error) {
	return h.runOn(h.newHost(kind), call)
}

// runOn calls the plugin on the host's copy of the state, and keeps the copy if the call succeeds.
func (h *Harness) runOn(host *host, call func() ([]byte, error)) (_ string, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			h.t.Logf("panic: %v\n%s", cause, debug.Stack())
			err = &Trap{fmt.Sprint(cause)}
		}
	}()
	var reply []byte
	native.Run(host, func() { reply, err = call() })
	if err != nil {
		return "", decodeError(err)
	}
	h.state = host.state
	return string(reply), nil
}

func decodeError(err error) error {
	var raw *quorate.Rejection
	if !errors.As(err, &raw) {
		return &Trap{err.Error()}
	}
	parsed, _ := codec.Parse(raw.Answer)
	object, ok := parsed.(codec.Object)
	if !ok {
		return err // a migration fails with plain text
	}
	rejection := &typed.Rejection{Code: fmt.Sprint(object.Get("code")), Message: fmt.Sprint(object.Get("message"))}
	if !object.HasOnly("code", "message") {
		rejection.Data = codec.Append(nil, object.Get("data"))
	}
	return rejection
}
