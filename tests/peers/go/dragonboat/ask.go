package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"time"
)

const (
	// How long a leader is looked for.
	patience = time.Minute
	pause    = 200 * time.Millisecond
)

// askLeader has the node that leads carry out a load, and prints its figures.
func askLeader(nodes []string, valueBytes, load string) {
	last := errors.New("no node address was given")
	for begun := time.Now(); time.Since(begun) < patience; time.Sleep(pause) {
		for _, node := range nodes {
			figures, err := ask("http://" + node + "/" + valueBytes + "/" + load)
			if err == nil {
				fmt.Println(figures)
				return
			}
			last = err
		}
	}
	log.Fatalf("no node ran the workload: %v", last)
}

func ask(address string) (string, error) {
	answer, err := http.Get(address)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = errors.New(string(text))
	}
	return string(text), err
}
