// A starter store machine that counts words.
package main

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"quorate"
	"quorate/store"
)

// words is the machine. It has no fields: a store machine keeps its state in the store.
type words struct{}

func word(text []byte) ([]byte, error) {
	found := bytes.Fields(text)
	if len(found) != 1 || !utf8.Valid(text) {
		return nil, quorate.Reject("expected one word")
	}
	return found[0], nil
}

// count returns the stored count of a word.
func count(store store.View, word []byte) uint64 {
	if stored, found := store.Get(word); found {
		return quorate.FromOrdered(stored)
	}
	return 0
}

// Apply counts a word and replies with its new count. Every replica applies every command, in the same order.
func (words) Apply(context *quorate.Context, store store.Store, command []byte) ([]byte, error) {
	key, err := word(command)
	if err != nil {
		return nil, err
	}
	times := count(store.View, key) + 1
	store.Put(key, quorate.Ordered(times))
	context.Emit("counted", key)
	return fmt.Append(nil, times), nil
}

// Query replies with the count of a word. Queries are read-only.
func (words) Query(host quorate.Host, store store.View, request []byte) ([]byte, error) {
	key, err := word(request)
	if err != nil {
		return nil, err
	}
	return fmt.Append(nil, count(store, key)), nil
}

func init() {
	store.Export(words{})
}

func main() {}
