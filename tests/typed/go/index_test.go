package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate"
	"quorate/typed"
	"quorate/typed/typedtest"
)

func keysOf[K comparable, V any](ctx typed.Reader, selected typed.Range[K, V]) (keys []K) {
	for key := range selected.All(ctx) {
		keys = append(keys, key)
	}
	return keys
}

func wantRejection(t *testing.T, err, kind error, data string) {
	t.Helper()
	var rejection *typed.Rejection
	if !errors.Is(err, kind) || !errors.As(err, &rejection) {
		t.Fatalf("got %v, want %v", err, kind)
	}
	equal(t, string(rejection.Data), data)
}

func coded(code string) order { return order{Code: &code} }

// unindexed returns a harness whose table orders has no indexes yet, and the rows under the routing key "r".
func unindexed(t *testing.T, count int, row func(id int) order) *typedtest.Harness {
	p := typed.NewPlugin()
	p.SetStateVersion(plugin.StateVersion(), nil)
	table, h := typed.NewTable[int, order](p, "orders"), typedtest.New(t, p)
	h.Access(func(m *typed.Migration) {
		for id := range count {
			table.Put(m.Route("r"), id, row(id))
		}
	})
	return h
}

func buildCursor(h *typedtest.Harness) string {
	escaped, _, _ := strings.Cut(string(storedPairs(h, stateKey)[0].Value), "\x00\x01")
	return strings.ReplaceAll(escaped, "\x00\xff", "\x00")
}

func TestTableBounds(t *testing.T) {
	h := typedtest.New(t, plugin)
	h.Access(func(m *typed.Migration) {
		a1, a2, z1, b1 := rowKey{"a", 1}, rowKey{"a", 2}, rowKey{"a\x00", -1}, rowKey{"b", 1}
		for _, key := range []rowKey{a1, a2, z1, b1} {
			rows.Put(m, key, row{})
			counters.Put(m, key.Name, 0)
		}
		equal(t, keysOf(m, rows.Gt("a")), []rowKey{z1, b1})
		equal(t, keysOf(m, rows.Gte(a2).Lt("b").Reverse()), []rowKey{z1, a2})
		equal(t, keysOf(m, rows.Lte("a")), []rowKey{a1, a2})
		equal(t, keysOf(m, rows.Prefix("a").Gt("a", 1).Gte("").Lte("b")), []rowKey{a2})
		equal(t, keysOf(m, rows.Gt("b").Lt("a")), nil)
		equal(t, keysOf(m, counters.Gt("a").Lte("b")), []string{"a\x00", "b"})
		long := strings.Repeat("a", 5000)
		equal(t, keysOf(m, rows.Gt(long)), []rowKey{b1})
		equal(t, keysOf(m, rows.Lt(long)), []rowKey{a1, a2, z1})

		one := 1
		cursor := must(rows.Page(m, typed.PageRequest{Limit: &one})).Next
		equal(t, must(rows.Gte("b").Page(m, typed.PageRequest{After: cursor})).Rows, []typed.Row[rowKey, row]{{Key: b1}})
	})
}

func TestARefusedRowChangesNothing(t *testing.T) {
	h := typedtest.New(t, plugin)
	h.Access(func(m *typed.Migration) {
		err := orders.TryPut(m, 1, order{Status: strings.Repeat("s", 4096), Code: new(string)})
		wantRejection(t, err, typed.ErrIndexKeyTooLong, `{"table":"orders","index":"byStatus"}`)
	})
	equal(t, storedPairs(h, "\xfe"), nil)
	must(typedtest.Submit(h, fillOrders, fillOrdersArgs{route, 0, 2}))
	err := failure(typedtest.Submit(h, putOrder, putOrderArgs{orderArgs{route, 1}, coded("c0")}))
	wantRejection(t, err, typed.ErrDuplicate, `{"table":"orders","index":"byCode"}`)
	equal(t, must(typedtest.Query(h, orderByCode, byCodeArgs{route, "c1"})).Total, 1)
	equal(t, must(typedtest.Query(h, orderByCode, byCodeArgs{routed{"other"}, "c1"})), nil)
}

// More violations than one step scans must not stall a later build.
func TestViolationsNameARowUntilAllAreResolved(t *testing.T) {
	const count = 300
	h := unindexed(t, count, func(int) order { return coded("same") })
	lookup := func() error { return failure(typedtest.Query(h, orderByCode, byCodeArgs{route, "same"})) }
	equal(t, h.Upgrade(plugin), nil)
	wantRejection(t, lookup(), typed.ErrIndexBuilding, `{"table":"orders","index":"byCode"}`)
	equal(t, h.Advance(time.Second), nil)
	equal(t, len(must(typedtest.Query(h, ordersByPaid, byPaidArgs{routed: route})).Rows), 100)

	next := typed.NewPlugin()
	next.SetStateVersion(plugin.StateVersion(), nil)
	table := typed.NewTable[int, order](next, "orders")
	unique, added := typed.NewUniqueIndex[string](table, "byCode", "code"), typed.NewIndex(table, "byTotal", "total")
	equal(t, h.Upgrade(next), nil)
	equal(t, buildCursor(h), "\xfe\x01r\x00\x01\x00orders\x00\x01byCode\x00\x01\xff\xff")
	equal(t, h.Advance(time.Second), nil)
	h.Access(func(m *typed.Migration) {
		ctx := m.Route("r")
		equal(t, added.Ready(ctx), nil)
		for id := 1; id < count; id++ {
			data := fmt.Sprintf(`{"table":"orders","index":"byCode","key":"%d"}`, id)
			wantRejection(t, unique.Ready(ctx), typed.ErrIndexViolated, data)
			table.Delete(ctx, id-1)
			table.Put(ctx, id, coded("same"))
		}
		row, _ := unique.Get(ctx, "same")
		equal(t, row.Key, count-1)
	})
}

func TestASliceOfBuiltIndexesRestartsTheBuildOfItsTarget(t *testing.T) {
	source, target := typedtest.New(t, plugin), unindexed(t, 300, func(int) order { return order{} })
	must(typedtest.Submit(source, fillOrders, fillOrdersArgs{routed{"s"}, 0, 1}))
	equal(t, target.Upgrade(plugin), nil)
	equal(t, buildCursor(target) > "\xfe\x01r", true)
	var slice []byte
	source.Access(func(*typed.Migration) { _, slice, _ = plugin.Release(new(quorate.Context), nil, 1) })
	target.Access(func(*typed.Migration) { equal(t, plugin.Adopt(new(quorate.Context), slice), nil) })
	equal(t, buildCursor(target), "\xfe\x01")
	equal(t, target.Advance(time.Second), nil)
	equal(t, must(typedtest.Query(target, orderByCode, byCodeArgs{routed{"s"}, "c0"})).Status, "s0")
}

func TestABuildContinuesAfterKeysOfTheMaximumLength(t *testing.T) {
	old, next := typed.NewPlugin(), typed.NewPlugin()
	table, h := typed.NewTable[rowKey, row](old, "t"), typedtest.New(t, old)
	index := typed.NewIndex(typed.NewTable[rowKey, row](next, "t"), "x", "value")
	name := strings.Repeat("k", 4096-len("\xfe\x01\x00\x01\x01t\x00\x01\x02\x00\x01\x0112345678"))
	h.Access(func(m *typed.Migration) { table.Put(m, rowKey{name, 7}, row{}) })
	equal(t, h.Upgrade(next), nil)
	h.Access(func(m *typed.Migration) {
		data := `{"table":"t","index":"x","key":"[\"` + name + `\",7]"}`
		wantRejection(t, index.Ready(m), typed.ErrIndexViolated, data)
	})
	equal(t, len(storedPairs(h, "\xfe\x01\x00\x01\x00")[0].Key), 4096)
	equal(t, h.Upgrade(old), nil)
	equal(t, len(storedPairs(h, "\xfe")), 1)
}

func TestAnIndexPageEndsAt64KiBOfRows(t *testing.T) {
	p := typed.NewPlugin()
	table := typed.NewTable[int, order](p, "orders")
	index := typed.NewIndex(table, "byPaid", "paid")
	typedtest.New(t, p).Access(func(m *typed.Migration) {
		for id := range 3 {
			table.Put(m, id, coded(strings.Repeat("c", 30<<10)))
		}
		first := must(index.Page(m, typed.PageRequest{}))
		second := must(index.Page(m, typed.PageRequest{After: first.Next}))
		equal(t, []int{len(first.Rows), len(second.Rows)}, []int{2, 1})
		equal(t, second.Next, nil)
	})
}

func TestAScanOfAnIndexSeesItsOwnWrites(t *testing.T) {
	typedtest.New(t, plugin).Access(func(m *typed.Migration) {
		for id := range 5 {
			orders.Put(m, id, order{Status: "open", Total: int64(id)})
		}
		var seen []string
		for id, row := range byStatus.Prefix("open").All(m) {
			if seen = append(seen, fmt.Sprint(id, row.Paid)); len(seen) > 5 {
				break
			}
			orders.Delete(m, 1)
			orders.Put(m.Route(""), 2, order{Status: "closed"})
			if id == 0 {
				orders.Put(m, 3, order{Status: "open", Total: 3, Paid: true})
			}
			row.Total += 10
			orders.Put(m, id, row)
		}
		equal(t, seen, []string{"0 false", "3 true", "4 false"})
	})
}

func TestLookupValuesHaveGoTypes(t *testing.T) {
	type visit struct {
		At      time.Time
		Color   color
		Big     uint64
		Address *netip.Addr
	}
	type slot struct {
		At    time.Time
		Color color
	}
	p := typed.NewPlugin()
	visits := typed.NewTable[int, *visit](p, "visits")
	bySlot := typed.NewUniqueIndex[slot](visits, "bySlot", "At", "Color")
	byBig, byAddress := typed.NewIndex(visits, "byBig", "Big"), typed.NewIndex(visits, "byAddress", "Address")
	mistake := typed.NewQuery(p, "mistake", "", func(ctx *typed.QueryContext, _ typed.None) ([]int, error) {
		return keysOf(ctx, bySlot.Gt("yesterday")), nil
	})
	h, address := typedtest.New(t, p), netip.IPv6Loopback()
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.FixedZone("", 3600))
	h.Access(func(m *typed.Migration) {
		visits.Put(m, 1, &visit{noon, "red", math.MaxUint64, &address})
		visits.Put(m, 2, &visit{noon.Add(-time.Hour), "red", 5, nil})
		visits.Put(m, 3, nil)
		row, _ := bySlot.Get(m, slot{noon.UTC(), "red"})
		equal(t, row.Key, 1)
		equal(t, keysOf(m, bySlot.Lte(noon, "red")), []int{2, 1})
		equal(t, keysOf(m, byBig.Gt(5)), []int{1})
		equal(t, keysOf(m, byBig.Lt(uint64(math.MaxUint64))), []int{2})
		equal(t, keysOf(m, byAddress.Prefix(address)), []int{1})
	})
	mentions(t, failure(typedtest.Query(h, mistake, typed.None{})), "trapped", "bySlot", `"At"`, "time.Time")
}

func TestMigrationsMaintainIndexes(t *testing.T) {
	version := func(code func(id int) string) (*typed.Plugin, typed.UniqueIndex[string, int, order]) {
		p := typed.NewPlugin()
		table := typed.NewTable[int, order](p, "orders")
		p.SetStateVersion(2, func(m *typed.Migration) error {
			typed.Convert(m, table, func(id int, _ order) order { return coded(code(id)) })
			return nil
		})
		return p, typed.NewUniqueIndex[string](table, "byNewCode", "code")
	}
	h := unindexed(t, 600, func(id int) order { return coded(fmt.Sprint("old", id)) })
	before := storedPairs(h, "\xfe")
	colliding, _ := version(func(int) string { return "same" })
	mentions(t, h.Upgrade(colliding), "byNewCode", "same values", "under the routing key")
	equal(t, storedPairs(h, "\xfe"), before)

	next, index := version(func(id int) string { return fmt.Sprint("new", id) })
	equal(t, errors.Join(h.Upgrade(next), h.Advance(time.Second)), nil)
	h.Access(func(m *typed.Migration) {
		equal(t, len(keysOf(m.Route("r"), index.Gte("new").Lt("nex"))), 600)
		m.Store.Put([]byte("\xfe\x01q\x00\x01\x00stale"), nil)
		equal(t, len(slices.Collect(m.Routes())), 1)
	})
	equal(t, len(storedPairs(h, "\xfe\x01r\x00\x01\x00")), 600)
}

func TestIndexesAreDescribed(t *testing.T) {
	type description struct {
		Tables     map[string]map[string]any
		Rejections map[string]struct{ Data any }
	}
	describe := func(p *typed.Plugin) description {
		return parse[description](must(typedtest.New(t, p).QueryJSON(`{"method":"$describe"}`)))
	}
	got := describe(plugin)
	equal(t, slices.Sorted(maps.Keys(got.Tables["rows"])), []string{"key", "row"})
	equal(t, got.Tables["orders"]["indexes"], parse[any](`{
		"byCode": {"fields": [{"name": "code", "type": "string"}], "unique": true},
		"byPaid": {"fields": [{"name": "paid", "type": "boolean"}], "unique": false},
		"byStatus": {"fields": [{"name": "status", "type": "string"}, {"name": "total", "type": "integer"}], "unique": false}}`))
	equal(t, slices.Sorted(maps.Keys(got.Rejections)),
		[]string{"DUPLICATE", "INDEX_BUILDING", "INDEX_KEY_TOO_LONG", "INDEX_VIOLATED", "NEGATIVE", "REFUSED"})
	equal(t, got.Rejections["INDEX_VIOLATED"].Data, parse[any](`{"type": "object", "required": ["table", "index", "key"],
		"properties": {"table": {"type": "string"}, "index": {"type": "string"}, "key": {"type": "string"}}}`))

	// Only a plugin with an index loses these codes.
	plain := typed.NewPlugin()
	typed.NewDataRejection[int](plain, "DUPLICATE", "")
	equal(t, slices.Collect(maps.Keys(describe(plain).Rejections)), []string{"DUPLICATE"})
}

func TestIndexMistakes(t *testing.T) {
	type mixed struct {
		A, B    string
		Float   float64
		Decimal typed.Decimal
		Bytes   []byte
		List    []string
		Record  row
	}
	type table = typed.Table[int, mixed]
	on := func(fields ...string) func(*typed.Plugin, table) {
		return func(_ *typed.Plugin, t table) { typed.NewIndex(t, "x", fields...) }
	}
	for want, define := range map[string]func(*typed.Plugin, table){
		`no field "a"`:      on("a"),
		`"Float" has the`:   on("Float"),
		`"Decimal" has the`: on("Decimal"),
		`"Bytes" has the`:   on("Bytes"),
		`"List" has the`:    on("List"),
		`"Record" has the`:  on("Record"),
		"repeated":          on("A", "B", "A"),
		"0 fields":          on(),
		"9 fields":          on(strings.Split("ABCDEFGHI", "")...),
		"must match":        func(_ *typed.Plugin, t table) { typed.NewIndex(t, "x-y", "A") },
		"argument int":      func(_ *typed.Plugin, t table) { typed.NewUniqueIndex[int](t, "x", "A") },
		"argument string":   func(_ *typed.Plugin, t table) { typed.NewUniqueIndex[string](t, "x", "A", "B") },
		"twice":             func(p *typed.Plugin, t table) { on("A")(p, t); on("B")(p, t) },
		"reserves":          func(p *typed.Plugin, t table) { on("A")(p, t); typed.NewDataRejection[int](p, "DUPLICATE", "") },
		"at most 8": func(_ *typed.Plugin, t table) {
			for i := range 9 {
				typed.NewIndex(t, fmt.Sprint("x", i), "A")
			}
		},
	} {
		p := typed.NewPlugin()
		define(p, typed.NewTable[int, mixed](p, "t"))
		mentions(t, typedtest.New(t, typed.NewPlugin()).Upgrade(p), "invalid definition", "index x", "table t", want)
	}
}
