package quorate_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	quorate "quorate/client"
)

func TestAProxyIsUsedOnlyOnRequest(t *testing.T) {
	// Go reads the proxy variables once, so the test needs a process of its own.
	if os.Getenv("QUORATE_PROXY_TEST") == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = []string{"QUORATE_PROXY_TEST=1"}
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		return
	}
	// The server acts as both the proxy and the node. A direct HTTP/2 connection starts with the method PRI.
	methods := make(chan string, 1000)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		methods <- r.Method
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer server.Close()
	t.Setenv("HTTPS_PROXY", server.URL)
	// Go never uses a proxy for a loopback address, or for "localhost" in lower case.
	address := strings.Replace(server.Listener.Addr().String(), "127.0.0.1", "LOCALHOST", 1)
	query := func(config quorate.Config, want string) {
		config.Addresses = []string{address}
		client, err := quorate.New(config)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		go client.Group("test/proxy").Query(ctx, nil)
		for {
			select {
			case method := <-methods:
				if method == want {
					return
				}
			case <-ctx.Done():
				t.Fatalf("got no %s request", want)
			}
		}
	}
	query(quorate.Config{}, "PRI")
	query(quorate.Config{UseProxy: true}, "CONNECT")
}
