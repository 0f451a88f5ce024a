package main

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"quorate/caller"
	"quorate/typed"
	"quorate/typed/typedtest"
)

var route = routed{"r"}

func TestFailuresRollBack(t *testing.T) {
	t.Parallel()
	h := typedtest.New(t, plugin)
	data, _ := negative.Match(failure(typedtest.Submit(h, add, addArgs{"a", -3})))
	equal(t, data, deficit{-3})
	mentions(t, failure(typedtest.Submit(h, crash, typed.None{})), "trapped: probe crashed")
	equal(t, must(typedtest.Submit(h, add, addArgs{"a", 5})), 5)
	equal(t, typedtest.Events(h, added), []counter{{"a", 5}})
}

func TestCaller(t *testing.T) {
	t.Parallel()
	h := typedtest.New(t, plugin)
	for _, h.Caller = range []*caller.Identity{{Tenant: "shop", Name: "web", Role: "write"}, nil} {
		equal(t, must(typedtest.Submit(h, sign, typed.None{})), h.Caller)
		equal(t, must(typedtest.Query(h, whoami, typed.None{})), h.Caller)
	}
}

func TestPagesAndIteration(t *testing.T) {
	t.Parallel()
	h, name := typedtest.New(t, plugin), "a"
	for _, name := range []string{"", "a", "a\x00"} {
		must(typedtest.Submit(h, fill, fillArgs{route, name, -100, 201, "v"}))
	}
	must(typedtest.Submit(h, remove, rowArgs{route, rowKey{name, 100}}))
	args := listArgs{routed: route, Name: &name, bounds: bounds[bound]{Reverse: true}}
	for _, first := range []int{99, -1} {
		page := must(typedtest.Query(h, list, args))
		equal(t, []rowKey{page.Rows[0].Key, page.Rows[99].Key}, []rowKey{{name, first}, {name, first - 99}})
		args.After = page.Next
	}
	equal(t, args.After, nil)
	h.Access(func(m *typed.Migration) {
		for key := range rows.Prefix(name).All(m.Route("r")) {
			rows.Delete(m.Route("r"), key)
		}
		equal(t, len(maps.Collect(rows.All(m.Route("r")))), 402)
		equal(t, len(maps.Collect(rows.All(m))), 0)
	})
}

func TestAdvanceRunsAndRetriesCalls(t *testing.T) {
	t.Parallel()
	h := typedtest.New(t, plugin)
	for _, id := range []string{"canceled", "healthy", "reject", "trap"} {
		must(typedtest.Submit(h, plan, planArgs{route, runArgs{id, id}, h.Now().Add(time.Minute)}))
	}
	must(typedtest.Submit(h, cancel, cancelArgs{route, "canceled"}))
	equal(t, h.Advance(59*time.Second), nil)
	equal(t, typedtest.Events(h, ran), nil)
	mentions(t, h.Advance(3*time.Second), "told to fail", "crashed")
	equal(t, h.Advance(time.Hour), nil)
	equal(t, typedtest.Events(h, ran), []attempt{{"healthy", 1}, {"reject", 3}, {"trap", 3}})
	equal(t, must(typedtest.Query(h, get, rowArgs{route, rowKey{"trap", 1}})), nil)
	equal(t, must(typedtest.Query(h, get, rowArgs{route, rowKey{"trap", 3}})), &row{"ran"})

	large := planArgs{route, runArgs{"large", strings.Repeat("x", 64<<10)}, h.Now()}
	mentions(t, failure(typedtest.Submit(h, plan, large)), "exceeds 65536 bytes")
}

func TestUpgrade(t *testing.T) {
	t.Parallel()
	type sized struct {
		Size int `json:"size"`
	}
	var read typed.Query[rowArgs, sized]
	version := func(number uint32, outcome error) *typed.Plugin {
		p := typed.NewPlugin()
		table := typed.NewTable[rowKey, sized](p, "rows")
		read = typed.NewQuery(p, "get", "", func(ctx *typed.QueryContext, args rowArgs) (sized, error) {
			row, _ := table.Get(ctx, args.rowKey)
			return row, nil
		})
		p.SetStateVersion(number, func(m *typed.Migration) error {
			typed.Convert(m, table, func(_ rowKey, old row) sized { return sized{len(old.Value)} })
			untyped, _ := m.Store.Get([]byte("untyped"))
			table.Put(m.Route("adopted"), rowKey{"n", 199}, sized{len(untyped)})
			return outcome
		})
		return p
	}
	h := typedtest.New(t, plugin)
	h.Access(func(m *typed.Migration) { m.Store.Put([]byte("untyped"), []byte("adopted")) })
	for _, route := range []string{"r", "r\x00"} {
		must(typedtest.Submit(h, fill, fillArgs{routed{route}, "n", 0, 200, route}))
	}
	mentions(t, h.Upgrade(typed.NewPlugin()), "no migration from state version 1 to 0")
	mentions(t, h.Upgrade(version(2, errors.New("refused"))), "refused")
	equal(t, h.Upgrade(version(1, nil)), nil)
	mentions(t, failure(typedtest.Query(h, read, rowArgs{route, rowKey{"n", 7}})), "table rows", "{n 7}", "size: missing", "migrate")
	equal(t, h.Upgrade(version(2, nil)), nil)
	for _, route := range []string{"r", "r\x00", "adopted"} {
		equal(t, must(typedtest.Query(h, read, rowArgs{routed{route}, rowKey{"n", 199}})), sized{len(route)})
	}
}

func TestEventsHaveTheRoutingKeyOfTheirCall(t *testing.T) {
	t.Parallel()
	p := typed.NewPlugin()
	rang := typed.NewEvent[typed.None](p, "rang", "")
	echo := typed.NewScheduled(p, "echo", "", func(ctx *typed.Context, _ typed.None) error {
		rang.Emit(ctx, typed.None{})
		return nil
	})
	ring := typed.NewCommand(p, "ring", "", func(ctx *typed.Context, _ routed) (typed.None, error) {
		rang.Emit(ctx, typed.None{})
		echo.Schedule(ctx, "echo", ctx.Time, typed.None{})
		return typed.None{}, nil
	})
	ringAll := typed.NewCommand(p, "ringAll", "", func(ctx *typed.Context, _ typed.None) (typed.None, error) {
		rang.Emit(ctx, typed.None{})
		return typed.None{}, nil
	})
	h := typedtest.New(t, p)
	must(typedtest.Submit(h, ring, routed{"zoë"}))
	equal(t, h.Advance(time.Second), nil)
	must(typedtest.Submit(h, ringAll, typed.None{}))
	equal(t, typedtest.EventKeys(h, rang), []string{"zoë", "zoë", ""})
}

func TestOrders(t *testing.T) {
	t.Parallel()
	h, status, total := typedtest.New(t, plugin), "s3", int64(3)
	ids := func(page typed.Page[int, order], err error) (ids []int) {
		for _, row := range must(page, err).Rows {
			ids = append(ids, row.Key)
		}
		return ids
	}
	must(typedtest.Submit(h, fillOrders, fillOrdersArgs{route, 0, 40}))
	must(typedtest.Submit(h, deleteOrder, orderArgs{route, 23}))
	equal(t, len(ids(typedtest.Query(h, listOrders, ordersArgs{routed: route}))), 39)
	above := byStatusArgs{routed: route, Status: &status, bounds: bounds[int64]{Gt: &total, Reverse: true}}
	equal(t, ids(typedtest.Query(h, ordersByStatus, above)), []int{33, 13})
}
