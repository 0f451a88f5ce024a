package main

import (
	"errors"
	"io"

	"github.com/lni/dragonboat/v4/statemachine"
)

// pairs is the state machine, a key-value map. It needs no lock, because dragonboat serializes reads with updates.
type pairs map[string][]byte

func newPairs(uint64, uint64) statemachine.IStateMachine { return pairs{} }

// command encodes a put as one byte of key length, the key, and the value.
func command(key string, value []byte) []byte {
	bytes := make([]byte, 0, 1+len(key)+len(value))
	return append(append(append(bytes, byte(len(key))), key...), value...)
}

func (p pairs) Update(entry statemachine.Entry) (statemachine.Result, error) {
	end := 1 + int(entry.Cmd[0])
	p[string(entry.Cmd[1:end])] = append([]byte(nil), entry.Cmd[end:]...)
	return statemachine.Result{}, nil
}

func (p pairs) Lookup(key any) (any, error) { return p[key.(string)], nil }

var errNoSnapshots = errors.New("snapshots are disabled in this benchmark")

func (p pairs) SaveSnapshot(io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return errNoSnapshots
}

func (p pairs) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return errNoSnapshots
}

func (p pairs) Close() error { return nil }
