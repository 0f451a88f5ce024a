// A starter memory machine that keeps a running sum.
package main

import (
	"bytes"
	"fmt"
	"math"
	"strconv"

	"quorate"
	"quorate/memory"
)

// sum is the machine. Its fields are its state.
type sum struct {
	sum uint64
}

func number(text []byte, errorMessage string) (uint64, error) {
	number, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64)
	if err != nil {
		return 0, quorate.Reject("%s", errorMessage)
	}
	return number, nil
}

// Apply adds a number and replies with the new sum. Every replica applies every command, in the same order.
func (machine *sum) Apply(context *quorate.Context, command []byte) ([]byte, error) {
	number, err := number(command, "expected a number")
	if err != nil {
		return nil, err
	}
	// Validate first, because a rejection must leave the state unchanged.
	if number > math.MaxUint64-machine.sum {
		return nil, quorate.Reject("the sum would be too large")
	}
	machine.sum += number
	text := fmt.Append(nil, machine.sum)
	context.Emit("added", text)
	return text, nil
}

// Query replies to any query with the sum. Queries are read-only.
func (machine *sum) Query(host quorate.Host, request []byte) ([]byte, error) {
	return fmt.Append(nil, machine.sum), nil
}

// Save returns the whole state. Anything omitted is lost at the next checkpoint.
func (machine *sum) Save() ([]byte, error) {
	return fmt.Append(nil, machine.sum), nil
}

// Load restores the state that Save returned.
func (machine *sum) Load(saved []byte) (err error) {
	machine.sum, err = number(saved, "the snapshot is not a number")
	return err
}

func init() {
	memory.Export(&sum{})
}

func main() {}
