// The corpus program in Go. ../../README.md lists its commands.
package main

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"quorate"
	"quorate/store"
)

type corpus struct{}

func work(count int) string {
	numbers := make([]int, count)
	for i := range numbers {
		numbers[i] = i * 7919 % 1009
	}
	slices.Sort(numbers)
	roots := 0.0
	for _, number := range numbers {
		roots += math.Sqrt(float64(number))
	}
	return strconv.FormatFloat(roots, 'f', 3, 64)
}

func recurse(depth int, view *store.View) int {
	if depth > 0 {
		return recurse(depth-1, view) ^ depth
	}
	if view != nil {
		view.Get([]byte("missing"))
	}
	return 0
}

func (corpus) Apply(context *quorate.Context, store store.Store, command []byte) ([]byte, error) {
	verb, digits, _ := strings.Cut(string(command), " ")
	number, err := strconv.Atoi(digits)
	if err != nil {
		return nil, quorate.Reject("no number")
	}
	var reply string
	switch verb {
	case "work":
		reply = work(number)
	case "recurse":
		reply = strconv.Itoa(recurse(number, nil))
	case "recurse-host":
		reply = strconv.Itoa(recurse(number, &store.View))
	case "allocate":
		reply = strconv.Itoa(len(bytes.Repeat([]byte{1}, number)))
	case "trap":
		panic("as asked")
	default:
		return nil, quorate.Reject("unknown command")
	}
	store.Put([]byte(verb), []byte(reply))
	context.Emit("done", []byte(reply))
	return []byte(reply), nil
}

func (corpus) Query(_ quorate.Host, store store.View, request []byte) ([]byte, error) {
	stored, _ := store.Get(request)
	return stored, nil
}

func init() {
	store.Export(corpus{})
}

func main() {}
