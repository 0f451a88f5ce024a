// Command linearizability checks a history of key-value operations with Porcupine.
//
// Its argument is a JSON file with an array of operations. It prints "Ok", or a verdict and the first key that fails.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeoutPerKey = time.Minute

type operation struct {
	// Kind is "get", "swap", or "merge", which appends to the value.
	Kind  string
	Key   string
	Value string
	// Output is nil if the outcome is unknown. A missing key reads as the empty string.
	Output *string
	// Call and Return are nanoseconds of one monotonic clock.
	Call, Return int64
}

func step(state, input, _ any) (bool, any) {
	value, op := state.(string), input.(operation)
	sawValue := op.Output == nil || *op.Output == value
	switch op.Kind {
	case "get":
		return sawValue, value
	case "swap":
		return sawValue, op.Value
	case "merge":
		return true, value + op.Value
	}
	panic("unknown operation " + op.Kind)
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: linearizability HISTORY.json")
	}
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var history []operation
	if err := json.Unmarshal(text, &history); err != nil {
		log.Fatal(err)
	}
	byKey := map[string][]porcupine.Operation{}
	for _, op := range history {
		if op.Output == nil {
			// It may take effect at any later time, including after everything that was observed.
			op.Return = math.MaxInt64
		}
		byKey[op.Key] = append(byKey[op.Key], porcupine.Operation{Input: op, Call: op.Call, Return: op.Return})
	}
	model := porcupine.Model{Init: func() any { return "" }, Step: step}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if verdict := porcupine.CheckOperationsTimeout(model, byKey[key], timeoutPerKey); verdict != porcupine.Ok {
			fmt.Println(verdict, key)
			return
		}
	}
	fmt.Println(porcupine.Ok)
}
