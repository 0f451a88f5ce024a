package quorate_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	quorate "quorate/client"
	"quorate/client/quoratetest"
)

var add, get = []byte("add 1"), []byte("get")

func startCounter(t *testing.T, limits *quorate.Limits) (*quoratetest.Server, *quorate.Group) {
	t.Helper()
	t.Parallel()
	plugins := os.Getenv("QUORATE_PLUGINS")
	if plugins == "" {
		t.Fatal("set QUORATE_PLUGINS to the directory of counter.wasm, or run `cargo xtask clients test go`")
	}
	server := quoratetest.Start(t)
	return server, server.Deploy(t, "test/counter", filepath.Join(plugins, "counter.wasm"), limits)
}

func connect(t *testing.T, config quorate.Config) *quorate.Group {
	t.Helper()
	config.Timeout = time.Minute
	client, err := quorate.New(config)
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return client.Group("test/counter")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantReason(t *testing.T, err error, reason string) {
	t.Helper()
	if e, ok := errors.AsType[*quorate.Error](err); !ok || e.Reason != reason || e.Cause == "" || e.Remedy == "" {
		t.Errorf("got %#v, want %s with a cause and a remedy", err, reason)
	}
}

func increment(t *testing.T, counter *quorate.Group, want string, options ...quorate.SubmitOption) quorate.Reply {
	t.Helper()
	reply, err := counter.Submit(t.Context(), add, options...)
	if err != nil || string(reply.Payload) != want {
		t.Fatalf("got %q, %v; want %s", reply.Payload, err, want)
	}
	return reply
}

func TestOutcomes(t *testing.T) {
	server, counter := startCounter(t, nil)
	applied := increment(t, counter, "1")
	for _, level := range []quorate.QueryOption{quorate.Lease(), quorate.Local(), quorate.Bounded(time.Second)} {
		state, err := counter.Query(t.Context(), get, level)
		if err != nil || string(state.Payload) != "1" || state.Index < applied.Index {
			t.Errorf("got %+v, %v after %+v", state, err, applied)
		}
	}
	_, err := counter.Submit(t.Context(), []byte("subtract 2"))
	if e, ok := errors.AsType[*quorate.RejectionError](err); !ok || !bytes.HasPrefix(e.Payload, []byte("cannot subtract")) {
		t.Errorf("got %v, want a rejection", err)
	}
	_, err = counter.Submit(t.Context(), []byte("trap"))
	if e, ok := errors.AsType[*quorate.TrapError](err); !ok || e.Kind != "instruction" {
		t.Errorf("got %v, want a trap", err)
	}
	_, err = server.Client.Group("test/missing").Submit(t.Context(), add)
	wantReason(t, err, "GROUP_NOT_FOUND")
}

func TestInvalidRequests(t *testing.T) {
	server, counter := startCounter(t, nil)
	for _, name := range []string{"", "no tenant", "test/\xff", strings.Repeat("x", 1<<20)} {
		_, err := server.Client.Group(name).Query(t.Context(), get)
		wantReason(t, err, "INVALID_NAME")
	}
	for _, key := range []string{"", "a\n", strings.Repeat("x", 256)} {
		_, err := counter.Submit(t.Context(), add, quorate.IdempotencyKey(key))
		wantReason(t, err, "INVALID_ARGUMENT")
	}
	_, err := counter.Submit(t.Context(), make([]byte, 2<<20))
	wantReason(t, err, "COMMAND_TOO_LARGE")
	_, err = counter.Submit(t.Context(), make([]byte, 32<<20))
	wantReason(t, err, "COMMAND_TOO_LARGE")
	_, err = counter.Query(t.Context(), get, quorate.Bounded(-time.Second))
	wantReason(t, err, "INVALID_ARGUMENT")
	_, err = counter.Watch(t.Context(), quorate.Topics("\xff"))
	wantReason(t, err, "INVALID_ARGUMENT")
	_, err = counter.Watch(t.Context(), quorate.FromOldest(), quorate.AfterIndex(1))
	wantReason(t, err, "INVALID_ARGUMENT")
	wantReason(t, server.Client.UploadPlugin(t.Context(), "test/text@1", []byte("not a plugin")), "PLUGIN_NOT_WASM")
	increment(t, counter, "1")
}

func TestInvalidConfig(t *testing.T) {
	for _, address := range []string{"", "localhost", ":1", "localhost:0", "localhost:65536", "https://localhost:1"} {
		_, err := quorate.New(quorate.Config{Addresses: []string{address}})
		wantReason(t, err, "INVALID_ARGUMENT")
	}
	_, err := quorate.TLSWithCA(os.DevNull)
	wantReason(t, err, "INVALID_ARGUMENT")
}

func TestTokenErrors(t *testing.T) {
	server, _ := startCounter(t, nil)
	config := quorate.Config{Addresses: []string{server.Address}, Token: quorate.StaticToken("secret\nsecret")}
	_, err := connect(t, config).Query(t.Context(), get)
	wantReason(t, err, "INVALID_ARGUMENT")
	if text := fmt.Sprintf("%#v %#v", config, err); strings.Contains(text, "secret") {
		t.Errorf("the token is visible in %s", text)
	}
	config.Token = func(context.Context) (string, error) { return "", os.ErrNotExist }
	if _, err = connect(t, config).Submit(t.Context(), add); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want the callback's error", err)
	}
}

func TestConcurrentCommandsShareASmallWindow(t *testing.T) {
	server, counter := startCounter(t, &quorate.Limits{SessionCommandsMax: new(uint64(8)), SessionsMax: new(uint64(2))})
	unary := connect(t, quorate.Config{Addresses: []string{server.Address}, DisableBatch: true})
	var callers sync.WaitGroup
	var seen sync.Map
	for i := range 200 {
		callers.Go(func() {
			reply, err := []*quorate.Group{counter, unary}[i%2].Submit(t.Context(), add)
			if _, duplicate := seen.LoadOrStore(string(reply.Payload), true); err != nil || duplicate {
				t.Errorf("got %q, %v", reply.Payload, err)
			}
		})
	}
	callers.Wait()
	increment(t, counter, "201")
}

func TestCloseReleasesTheSession(t *testing.T) {
	server, counter := startCounter(t, &quorate.Limits{SessionsMax: new(uint64(1))})
	other := connect(t, quorate.Config{Addresses: []string{server.Address}})
	increment(t, counter, "1")
	_, err := other.Submit(t.Context(), add)
	wantReason(t, err, "SESSIONS_FULL")
	check(t, server.Client.Close())
	if _, err := counter.Submit(t.Context(), add); !errors.Is(err, quorate.ErrClosed) {
		t.Errorf("got %v, want ErrClosed", err)
	}
	increment(t, other, "2")
}

func TestExpiredSessionIsReplaced(t *testing.T) {
	_, counter := startCounter(t, &quorate.Limits{SessionTimeoutMsMax: new(uint64(1000))})
	increment(t, counter, "1")
	time.Sleep(1100 * time.Millisecond)
	increment(t, counter, "2", quorate.AtMostOnce())
	increment(t, counter, "3")
}

func TestIdempotencyKey(t *testing.T) {
	server, counter := startCounter(t, nil)
	key := quorate.IdempotencyKey("order 1")
	first := increment(t, counter, "1", key)
	second := increment(t, connect(t, quorate.Config{Addresses: []string{server.Address}, DisableBatch: true}), "1", key)
	if first.Repeated || !second.Repeated || first.Index != second.Index {
		t.Errorf("got %+v, then %+v", first, second)
	}
	_, err := counter.Submit(t.Context(), []byte("add 2"), key)
	wantReason(t, err, "IDEMPOTENCY_KEY_REUSED")
}

// A proxy forwards connections to a node. If drop is set, the proxy calls it once, in place of
// forwarding the response that contains marker, and breaks that connection.
type proxy struct {
	address string
	drop    atomic.Pointer[func()]
}

const marker = "77777777"

func startProxy(t *testing.T, target string) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	p := &proxy{address: listener.Addr().String()}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(client, target)
		}
	}()
	return p
}

func (p *proxy) forward(client net.Conn, target string) {
	defer client.Close()
	node, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer node.Close()
	go io.Copy(node, client)
	for buffer := make([]byte, 64<<10); err == nil; {
		var n int
		if n, err = node.Read(buffer); err != nil {
			return
		}
		if bytes.Contains(buffer[:n], []byte(marker)) {
			if drop := p.drop.Swap(nil); drop != nil {
				(*drop)()
				return
			}
		}
		_, err = client.Write(buffer[:n])
	}
}

func TestLostResponses(t *testing.T) {
	server, _ := startCounter(t, &quorate.Limits{SessionCommandsMax: new(uint64(1))})
	p := startProxy(t, server.Address)
	counter := connect(t, quorate.Config{Addresses: []string{p.address}})
	_, err := counter.Submit(t.Context(), []byte("add "+marker+"0"))
	check(t, err)
	wantUnknown := func(err error) {
		t.Helper()
		if !errors.As(err, new(*quorate.UnknownOutcomeError)) || errors.As(err, new(*quorate.Error)) {
			t.Errorf("got %v, want only an unknown outcome", err)
		}
	}

	p.drop.Store(new(func() {}))
	if reply := increment(t, counter, marker+"1"); !reply.Repeated {
		t.Error("the retry is not marked as repeated")
	}

	p.drop.Store(new(func() {}))
	_, err = counter.Submit(t.Context(), add, quorate.AtMostOnce())
	wantUnknown(err)

	ctx, cancel := context.WithCancel(t.Context())
	p.drop.Store(new(func() { cancel() }))
	_, err = counter.Submit(ctx, add)
	if wantUnknown(err); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	_, err = counter.Submit(ctx, add)
	wantReason(t, err, "CANCELLED")

	// The canceled commands have released the only slot of the window.
	increment(t, counter, marker+"4")
}

func BenchmarkSubmit(b *testing.B) {
	plugin := filepath.Join(os.Getenv("QUORATE_PLUGINS"), "counter.wasm")
	counter := quoratetest.Start(b).Deploy(b, "test/counter", plugin, nil)
	b.SetParallelism(max(256/runtime.GOMAXPROCS(0), 1))
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(caller *testing.PB) {
		for caller.Next() {
			if _, err := counter.Submit(context.Background(), add); err != nil {
				b.Error(err)
				return
			}
		}
	})
}
