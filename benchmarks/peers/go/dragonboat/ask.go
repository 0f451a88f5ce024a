package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// How long to wait until every shard has a leader.
	leaderTimeout = time.Minute
	retryDelay    = 200 * time.Millisecond
)

// runAtLeaders divides a load among the nodes in proportion to the shards that they lead, so that no proposal
// is forwarded. It returns operations per second, p50 and p99 in microseconds, and failures.
func runAtLeaders(nodes []string, shards int, data dataset, l load) (string, error) {
	led, err := leaders(nodes, shards)
	for start := time.Now(); err != nil && time.Since(start) < leaderTimeout; {
		time.Sleep(retryDelay)
		led, err = leaders(nodes, shards)
	}
	if err != nil {
		return "", err
	}
	numbers := divide(l.Number, led, shards)
	results, failures := make([]result, len(nodes)), make([]error, len(nodes))
	forEach(len(nodes), func(node int) {
		if numbers[node] > 0 {
			part := task{load: l, dataset: data, Shards: led[node]}
			part.Number = numbers[node]
			failures[node] = post(nodes[node]+"/run", part, &results[node])
		}
	})
	micros, failed := newHistogram(), 0
	for _, part := range results {
		if part.Micros != nil {
			micros.Merge(hdrhistogram.Import(part.Micros))
			failed += part.Failed
		}
	}
	perSecond := micros.TotalCount() / int64(l.Seconds)
	figures := fmt.Sprint(perSecond, micros.ValueAtQuantile(50), micros.ValueAtQuantile(99), failed)
	return figures, errors.Join(failures...)
}

// divide splits total in proportion to each node's shards. The parts add up to total.
func divide(total int, led [][]uint64, shards int) []int {
	parts, before := make([]int, len(led)), 0
	for node, own := range led {
		parts[node] = total*(before+len(own))/shards - total*before/shards
		before += len(own)
	}
	return parts
}

// leaders returns the shards that each node leads.
func leaders(nodes []string, shards int) ([][]uint64, error) {
	led, count := make([][]uint64, len(nodes)), 0
	for node, address := range nodes {
		if err := post(address+"/led", nil, &led[node]); err != nil {
			return nil, err
		}
		count += len(led[node])
	}
	if count != shards {
		return nil, fmt.Errorf("%d shards have %d leaders", shards, count)
	}
	return led, nil
}

func post(address string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	answer, err := http.Post("http://"+address, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("%s: %s", answer.Status, text)
	}
	return json.NewDecoder(answer.Body).Decode(response)
}
