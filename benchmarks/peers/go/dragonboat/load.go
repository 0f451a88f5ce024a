package main

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// A load is a workload's operation and arrival pattern: OPERATION:callers|pipeline|rate:NUMBER:SECONDS.
type load struct {
	Operation, Arrival string
	Number, Seconds    int
}

// A dataset describes the keys and values of a load.
type dataset struct {
	ValueBytes int
	// If positive, shards, keys and values are random, with this many keys per shard.
	RandomKeys int
}

// A task is one node's part of a load.
type task struct {
	load
	dataset
	// The shards that the node leads.
	Shards []uint64
}

func parseLoad(text string) (load, error) {
	var l load
	_, err := fmt.Sscan(strings.ReplaceAll(text, ":", " "), &l.Operation, &l.Arrival, &l.Number, &l.Seconds)
	return l, err
}

// forEach calls do concurrently for 0 to count-1, and waits for all calls.
func forEach(count int, do func(int)) {
	var running sync.WaitGroup
	for i := range count {
		running.Add(1)
		go func() {
			defer running.Done()
			do(i)
		}()
	}
	running.Wait()
}

// A period is the measurement window. Only operations that finish within it are counted.
type period struct{ begin, end time.Time }

// period starts the measurement window after one second of warm-up.
func (l load) period() period {
	begin := time.Now().Add(time.Second)
	return period{begin, begin.Add(time.Duration(l.Seconds) * time.Second)}
}
