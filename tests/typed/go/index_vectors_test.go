package main

import (
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"quorate"
	"quorate/store"
	"quorate/typed"
	"quorate/typed/typedtest"
)

const stateKey = "\xfe\x05"

type indexVectors struct {
	Entries []struct {
		Fields []struct{ Name, Type string }
		Row    string
		Values *string
	}
	States []struct{ State string }
}

func readIndexVectors() indexVectors {
	return parse[indexVectors](string(must(os.ReadFile("../indexes.json"))))
}

func storedPairs(h *typedtest.Harness, prefix string) (pairs []store.Pair) {
	h.Access(func(m *typed.Migration) { pairs = slices.Collect(m.Store.Prefix([]byte(prefix))) })
	return pairs
}

func storedState(h *typedtest.Harness) (state string) {
	for _, pair := range storedPairs(h, stateKey) {
		state = hex.EncodeToString(pair.Value)
	}
	return state
}

func indexing[V any](fields ...string) *typed.Plugin {
	p := typed.NewPlugin()
	typed.NewIndex(typed.NewTable[string, V](p, "t"), "x", fields...)
	return p
}

type oneField[T any] struct {
	A           T      `json:"a"`
	Constructor string `json:"constructor"`
}

func TestEntryVectors(t *testing.T) {
	plugins := map[string]*typed.Plugin{
		"[{a string}]":           indexing[oneField[string]]("a"),
		"[{a integer}]":          indexing[oneField[int]]("a"),
		"[{a boolean}]":          indexing[oneField[*bool]]("a"),
		"[{constructor string}]": indexing[oneField[int]]("constructor"),
		"[{status string} {total integer} {paid boolean}]": indexing[order]("status", "total", "paid"),
	}
	const route, key = "\xfe\x01\x00\x01", "\x02k\x00\x01"
	for _, vector := range readIndexVectors().Entries {
		t.Run(vector.Row, func(t *testing.T) {
			h := typedtest.New(t, typed.NewPlugin())
			h.Access(func(m *typed.Migration) { m.Store.Put([]byte(route+"\x01t\x00\x01"+key), []byte(vector.Row)) })
			equal(t, h.Upgrade(plugins[fmt.Sprint(vector.Fields)]), nil)
			var want []store.Pair
			if vector.Values != nil {
				entry := route + "\x00t\x00\x01x\x00\x01" + string(must(hex.DecodeString(*vector.Values))) + key
				want = []store.Pair{{Key: []byte(entry), Value: []byte(key)}}
			}
			equal(t, storedPairs(h, route+"\x00"), want)
		})
	}
}

func TestStateVectors(t *testing.T) {
	var want []string
	for _, vector := range readIndexVectors().States {
		want = append(want, vector.State)
	}

	built := typedtest.New(t, plugin)
	must(typedtest.Submit(built, deleteOrder, orderArgs{route, 1}))
	equal(t, storedState(built), "")
	must(typedtest.Submit(built, fillOrders, fillOrdersArgs{route, 0, 1}))

	// With two new indexes, the first step ends after 128 rows.
	old := typed.NewPlugin()
	table := typed.NewTable[int, order](old, "orders")
	typed.NewUniqueIndex[string](table, "byCode", "code")
	building := typedtest.New(t, old)
	building.Access(func(m *typed.Migration) {
		for id := -120; id < 10; id++ {
			table.Put(m.Route("a"), id, order{})
		}
	})
	old.SetStateVersion(plugin.StateVersion(), nil)
	equal(t, building.Upgrade(plugin), nil)

	var slice []byte
	plain := typed.NewPlugin()
	dropping := typedtest.New(t, plain)
	building.Access(func(*typed.Migration) { _, slice, _ = plugin.Release(new(quorate.Context), []byte("z"), 1) })
	dropping.Access(func(*typed.Migration) {
		mentions(t, plain.Adopt(new(quorate.Context), slice[:len(slice)-1]), "malformed")
		equal(t, plain.Adopt(new(quorate.Context), slice), nil)
	})

	equal(t, []string{storedState(built), storedState(building), storedState(dropping)}, want)
	equal(t, strings.TrimPrefix(hex.EncodeToString(slice), "ffffffff"), want[1])
}
