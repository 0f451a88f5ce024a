package main

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// A load is what is asked of a system, and how it comes: OPERATION:callers|pipeline|rate:NUMBER:SECONDS.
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

// forEach does something at the same time for so many numbers, and waits for all.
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

// When the operations of a load count: those that end in this time.
type period struct{ begin, end time.Time }

// The first second does not count.
func (l load) period() period {
	begin := time.Now().Add(time.Second)
	return period{begin, begin.Add(time.Duration(l.Seconds) * time.Second)}
}
