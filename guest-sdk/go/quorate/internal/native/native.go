// Package native connects the SDK to a simulated host in unit tests. It is not part of a component.
package native

import "sync"

// A Host provides the imports of a store machine. See wit/machine.wit for their contract.
type Host interface {
	Group() (id uint64, name string)
	Caller() (tenant, name, role string, known bool)
	Claims() []byte
	RoutingKey() (key []byte, routed bool)
	Random() uint64
	Log(line string)
	Emit(topic string, payload []byte)
	SetEventKey(key []byte)
	SetTimer(id, atMs uint64)
	CancelTimer(id uint64)
	Send(origin []byte, to string, key, command, tag []byte)
	Get(key []byte) ([]byte, bool)
	Put(key, value []byte)
	DeleteRange(start, end []byte)
	Scan(start, end []byte, limit int, reverse bool) [][2][]byte
}

var (
	running sync.Mutex
	current Host
)

// Run calls a plugin on a host. Imports are global, so parallel tests take turns.
func Run(host Host, call func()) {
	running.Lock()
	defer running.Unlock()
	current = host
	defer func() { current = nil }()
	call()
}

// RoutingKey returns the key of the running call. There is none outside [Run].
func RoutingKey() (key []byte, routed bool) {
	if current == nil {
		return nil, false
	}
	return current.RoutingKey()
}

// Claims returns the claims of the running call's user. There are none outside [Run].
func Claims() []byte {
	if current == nil {
		return nil
	}
	return current.Claims()
}

// Current returns the host of the running call, and panics outside [Run].
func Current() Host {
	if current == nil {
		panic("the host is available only in a component; run the plugin with `quorate plugin test`")
	}
	return current
}
