// Package quoratetest runs a real single-node Quorate cluster for a test.
package quoratetest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	quorate "quorate/client"
)

const timeout = time.Minute // generous, for busy CI machines

// A Server is a running "quorate dev" process.
type Server struct {
	Address string          // HOST:PORT, on the loopback interface
	Client  *quorate.Client // has a timeout of one minute, and is closed with the server
}

// Start runs "quorate dev" with a free port and a temporary data directory, until the test ends.
// The binary is $QUORATE_BINARY, or "quorate" on PATH. If the test fails, it shows the node's log.
func Start(t testing.TB) *Server {
	t.Helper()
	process := exec.Command(cmp.Or(os.Getenv("QUORATE_BINARY"), "quorate"), "dev", "--stop-with-input",
		"--listen", "127.0.0.1:0", "--folder", filepath.Join(t.TempDir(), "data"), "--output", "json")
	var log bytes.Buffer
	process.Stderr, process.WaitDelay = &log, time.Second
	stdout, err := process.StdoutPipe()
	if err == nil {
		// The pipe closes if the test process dies, and that stops the node.
		_, err = process.StdinPipe()
	}
	if err == nil {
		err = process.Start()
	}
	if err != nil {
		t.Fatalf("quoratetest: %v; put quorate on PATH, or set QUORATE_BINARY", err)
	}
	t.Cleanup(func() {
		// The data is discarded, so the exit status does not matter.
		_ = process.Process.Kill()
		_ = process.Wait()
		if t.Failed() && log.Len() > 0 {
			t.Logf("log of quorate dev:\n%s", &log)
		}
	})

	defer time.AfterFunc(timeout, func() { stdout.Close() }).Stop()
	var ready struct{ Address string }
	if err := json.NewDecoder(stdout).Decode(&ready); err != nil {
		t.Fatalf("quoratetest: quorate dev exited, or was not ready within %v: %v", timeout, err)
	}
	client, err := quorate.New(quorate.Config{Addresses: []string{ready.Address}, Timeout: timeout})
	if err != nil {
		t.Fatalf("quoratetest: %v", err)
	}
	t.Cleanup(func() { client.Close() })
	return &Server{Address: ready.Address, Client: client}
}

// Deploy uploads the plugin in a .wasm file, and creates a group named TENANT/NAME that runs it.
// The limits may be nil.
func (s *Server) Deploy(t testing.TB, name, file string, limits *quorate.Limits) *quorate.Group {
	t.Helper()
	component, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("quoratetest: %v", err)
	}
	plugin := name + "@1"
	if err := s.Client.UploadPlugin(t.Context(), plugin, component); err != nil {
		t.Fatalf("quoratetest: %v", err)
	}
	group, err := s.Client.CreateGroup(t.Context(), name, quorate.GroupConfig{Plugin: plugin, Limits: limits})
	if err != nil {
		t.Fatalf("quoratetest: %v", err)
	}
	return group
}
