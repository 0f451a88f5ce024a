package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/lni/dragonboat/v4"
)

const (
	keys    = 1000
	timeout = 10 * time.Second
	// The offset between the first keys of consecutive callers.
	stride = 31
	// The highest latency that the histogram records. Higher values are clamped.
	microsMax = 60_000_000
)

// A measurement runs one workload and records its results. src/load/ of this workspace does the same in Rust.
type measurement struct {
	task
	period
	host  *dragonboat.NodeHost
	value []byte

	lock   sync.Mutex
	micros *hdrhistogram.Histogram
	failed int
}

// A result holds the latencies and the number of failures of a task.
type result struct {
	Micros *hdrhistogram.Snapshot
	Failed int
}

func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, microsMax, 3) }

func (m *measurement) shard() uint64 { return m.Shards[rand.IntN(len(m.Shards))] }

func (m *measurement) key(number int) string {
	if m.RandomKeys > 0 {
		return fmt.Sprintf("key-%d", rand.IntN(m.RandomKeys))
	}
	return fmt.Sprintf("key-%d", number%keys)
}

func (m *measurement) put(number int) []byte {
	put := command(m.key(number), m.value)
	if m.RandomKeys > 0 {
		var word [8]byte
		for rest := put[len(put)-len(m.value):]; len(rest) > 0; rest = rest[copy(rest, word[:]):] {
			binary.LittleEndian.PutUint64(word[:], rand.Uint64())
		}
	}
	return put
}

// fill writes the keys that read loads use.
func fill(host *dragonboat.NodeHost, t task) {
	t.Operation = "put"
	m := measurement{task: t, host: host, value: []byte(strings.Repeat("v", t.ValueBytes))}
	forEach(keys, func(number int) { m.execute(number) })
}

func measure(host *dragonboat.NodeHost, t task) result {
	value := []byte(strings.Repeat("v", t.ValueBytes))
	m := measurement{task: t, period: t.period(), host: host, value: value, micros: newHistogram()}
	switch t.Arrival {
	case "callers":
		forEach(t.Number, m.call)
	case "pipeline":
		m.pipeline()
	case "rate":
		m.runOpenLoop()
	}
	return result{m.micros.Export(), m.failed}
}

func (m *measurement) record(start time.Time, done bool) {
	now := time.Now()
	if now.Before(m.begin) || !now.Before(m.end) {
		return
	}
	m.lock.Lock()
	defer m.lock.Unlock()
	if done {
		_ = m.micros.RecordValue(min(now.Sub(start).Microseconds(), microsMax))
	} else {
		m.failed++
	}
}

// execute runs one operation, and reports whether it succeeded. Lease reads are unsupported, and run as linearizable.
func (m *measurement) execute(number int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var err error
	switch m.Operation {
	case "put":
		_, err = m.host.SyncPropose(ctx, m.host.GetNoOPSession(m.shard()), m.put(number))
	case "local":
		_, err = m.host.StaleRead(m.shard(), m.key(number))
	default:
		_, err = m.host.SyncRead(ctx, m.shard(), m.key(number))
	}
	return err == nil
}

// call runs one closed-loop caller, which waits for each response before its next request.
func (m *measurement) call(caller int) {
	for number := caller * stride; ; number++ {
		start := time.Now()
		if !start.Before(m.end) {
			return
		}
		m.record(start, m.execute(number))
	}
}

// runOpenLoop sends at a fixed rate. Latency counts from the scheduled time, which avoids coordinated omission.
func (m *measurement) runOpenLoop() {
	var running sync.WaitGroup
	first := m.begin.Add(-time.Second)
	for number := 0; ; number++ {
		due := first.Add(time.Duration(number) * time.Second / time.Duration(m.Number))
		if !due.Before(m.end) {
			break
		}
		time.Sleep(time.Until(due))
		running.Add(1)
		go func() {
			defer running.Done()
			m.record(due, m.execute(number))
		}()
	}
	running.Wait()
}

// pipeline keeps a fixed number of puts in flight.
func (m *measurement) pipeline() {
	type proposal struct {
		start time.Time
		state *dragonboat.RequestState
	}
	session := m.host.GetNoOPSession(m.shard())
	// Outside the channel, the reader and the sender each hold one more proposal.
	sent, done := make(chan proposal, max(m.Number-2, 0)), make(chan struct{})
	go func() {
		defer close(done)
		for p := range sent {
			result := <-p.state.ResultC()
			m.record(p.start, result.Completed())
			p.state.Release()
		}
	}()
	for number := 0; ; number++ {
		start := time.Now()
		if !start.Before(m.end) {
			break
		}
		state, err := m.host.Propose(session, m.put(number), timeout)
		if err != nil {
			m.record(start, false)
			continue
		}
		sent <- proposal{start, state}
	}
	close(sent)
	<-done
}
