package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"quorate"
	"quorate/typed"
	"quorate/typed/typedtest"
)

const (
	firstUpgradeTimer = 1<<31 - 2
	stepInterval      = 10 * time.Millisecond
)

var modelRoutes = []string{"a", "a\x00", "b", "c"}

// A shard is one range of a group.
type shard struct {
	*typedtest.Harness
	version
}

func (s *shard) context() *quorate.Context {
	return &quorate.Context{TimeMs: uint64(s.Now().UnixMilli())}
}

// A simulation runs random actions on two ranges, and compares them with a model.
type simulation struct {
	*testing.T
	random *rand.Rand
	shards [2]*shard
	owners map[string]*shard
	rows   map[string]map[int]order
	// outcomes counts the results of writes and lookups by rejection code.
	outcomes map[string]int
}

func TestIndexesMatchFilteredScans(t *testing.T) {
	outcomes := map[string]int{}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { simulate(t, seed, outcomes) })
	}
	for _, code := range []string{"", "DUPLICATE", "INDEX_KEY_TOO_LONG", "INDEX_BUILDING", "INDEX_VIOLATED"} {
		if outcomes[code] == 0 {
			t.Errorf("no action had the outcome %q", code)
		}
	}
}

func simulate(t *testing.T, seed uint64, outcomes map[string]int) {
	s := simulation{t, rand.New(rand.NewPCG(seed, 0)), [2]*shard{}, map[string]*shard{}, map[string]map[int]order{}, outcomes}
	first := s.randomVersion()
	for i := range s.shards {
		s.shards[i] = &shard{typedtest.New(t, first.plugin), first}
	}
	for _, route := range modelRoutes {
		s.owners[route], s.rows[route] = s.shards[0], map[int]order{}
		must(typedtest.Submit(s.shards[0].Harness, first.clutter, routed{route}))
		s.write(route, 120)
	}
	for range 120 {
		route := modelRoutes[s.random.IntN(len(modelRoutes))]
		switch owner, action := s.owners[route], s.random.IntN(40); {
		case action < 3:
			s.upgrade(owner, s.randomVersion())
		case action < 4:
			s.upgrade(s.shards[0], owner.version)
			s.upgrade(s.shards[1], owner.version)
		case action < 5:
			s.interrupt(route)
		case action < 8:
			s.move(route)
		case action < 10:
			s.settle(owner)
		case action < 26:
			equal(t, owner.Advance(stepInterval), nil)
		default:
			s.write(route, 20)
		}
		s.compare(route)
	}
	for _, shard := range s.shards {
		s.settle(shard)
		s.upgrade(shard, newVersion([3]int{}))
		s.settle(shard)
		equal(t, storedState(shard.Harness), "")
	}
}

func (s *simulation) randomVersion() version {
	return newVersion([3]int{s.random.IntN(3), s.random.IntN(3), s.random.IntN(3)})
}

func (s *simulation) count(err error) {
	rejection := new(typed.Rejection)
	errors.As(err, &rejection)
	s.outcomes[rejection.Code]++
}

func (s *simulation) upgrade(shard *shard, to version) {
	equal(s.T, shard.Upgrade(to.plugin), nil)
	shard.version = to
}

// interrupt writes as a plugin that knows neither indexes nor the upgrade timer, and then returns to the previous one.
func (s *simulation) interrupt(route string) {
	owner := s.owners[route]
	previous := owner.version
	owner.version = newVersion([3]int{})
	s.write(route, 20)
	owner.version = previous
	owner.Access(func(*typed.Migration) { equal(s.T, owner.plugin.Fire(owner.context(), firstUpgradeTimer), nil) })
}

// move gives the routes from floor upwards to the other range.
func (s *simulation) move(floor string) {
	source := s.owners[floor]
	target := s.shards[1-slices.Index(s.shards[:], source)]
	var border, slice []byte
	var err error
	source.Access(func(*typed.Migration) {
		border, slice, err = source.plugin.Release(source.context(), []byte(floor), 1<<s.random.IntN(20))
	})
	if s.random.IntN(5) == 0 {
		target = source // as after a failure of the target
	}
	target.Access(func(*typed.Migration) {
		equal(s.T, errors.Join(err, target.plugin.Adopt(target.context(), slice)), nil)
	})
	for route, owner := range s.owners {
		if owner == source && route >= string(border) {
			s.owners[route] = target
		}
	}
	// A move takes longer than a step.
	equal(s.T, source.Advance(stepInterval), nil)
}

func (s *simulation) write(route string, count int) {
	owner, rows := s.owners[route], s.rows[route]
	owner.Access(func(m *typed.Migration) {
		ctx := m.Route(route)
		for range count {
			id, row := s.random.IntN(150)-50, randomOrder(s.random)
			if s.random.IntN(5) == 0 {
				owner.orders.Delete(ctx, id)
				delete(rows, id)
				continue
			}
			if s.random.IntN(5) == 0 {
				row.Code = rows[id].Code
			}
			var mayFail, mustFail bool
			for _, x := range owner.indexes {
				if x.isTooLong(row) || x.isDuplicate(rows, id, row) {
					mayFail, mustFail = true, mustFail || x.Ready(ctx) == nil
				}
			}
			err := owner.orders.TryPut(ctx, id, row)
			if s.count(err); err == nil && mustFail || err != nil && !mayFail {
				s.Fatalf("put of row %d under %q: got %v", id, route, err)
			} else if err == nil {
				rows[id] = row
			}
		}
	})
}

// compare checks the indexes that are ready under a route.
func (s *simulation) compare(route string) {
	owner, rows := s.owners[route], s.rows[route]
	owner.Access(func(m *typed.Migration) {
		ctx := m.Route(route)
		for _, x := range owner.indexes {
			err := x.Ready(ctx)
			if s.count(err); err != nil {
				equal(s.T, failure(x.Page(ctx, typed.PageRequest{})), err)
				continue
			}
			selected, want := x.selectRandomly(s.random, rows)
			var scanned, paged []typed.Row[int, order]
			for id, row := range selected.All(ctx) {
				scanned = append(scanned, typed.Row[int, order]{Key: id, Value: row})
			}
			limit := 1 + s.random.IntN(30)
			for request := (typed.PageRequest{Limit: &limit}); ; {
				page := must(selected.Page(ctx, request))
				paged = append(paged, page.Rows...)
				equal(s.T, page.Next != nil, len(paged) < len(want))
				if request.After = page.Next; page.Next == nil || s.Failed() {
					break
				}
			}
			if !reflect.DeepEqual(scanned, want) || !reflect.DeepEqual(paged, want) {
				s.Fatalf("index on %v under %q: scanned %d and paged %d rows, which differ from the model's %d",
					x.fields, route, len(scanned), len(paged), len(want))
			}
			if x.get != nil && len(want) > 0 {
				got, _ := x.get(ctx, *want[0].Value.Code)
				_, found := x.get(ctx, longText)
				equal(s.T, []any{got, found}, []any{want[0], false})
			}
		}
	})
}

// settle finishes the build, checks that no pair is left over, and deletes the rows that violate an index.
func (s *simulation) settle(shard *shard) {
	equal(s.T, shard.Advance(200*stepInterval), nil)
	for i, route := range modelRoutes {
		entries := len(storedPairs(shard.Harness, "\xfe\x01"+[]string{"a", "a\x00\xff", "b", "c"}[i]+"\x00\x01\x00"))
		if s.owners[route] != shard {
			equal(s.T, entries, 0)
			continue
		}
		for _, x := range shard.indexes {
			for _, row := range s.rows[route] {
				if x.values(row) != nil {
					entries--
				}
			}
		}
		if entries != 0 {
			s.Fatalf("%q has %+d entries and violations more than the model", route, entries)
		}
		shard.Access(func(m *typed.Migration) { s.deleteViolations(shard, m.Route(route)) })
		s.compare(route)
	}
}

func (s *simulation) deleteViolations(shard *shard, ctx typed.Writer) {
	rows := s.rows[ctx.RoutingKey()]
	for _, x := range shard.indexes {
		for rejection := new(typed.Rejection); errors.As(x.Ready(ctx), &rejection); {
			if rejection.Code != "INDEX_VIOLATED" {
				s.Fatalf("the build did not end: %v", rejection)
			}
			id := parse[int](parse[map[string]string](string(rejection.Data))["key"])
			if _, found := rows[id]; !found {
				s.Fatalf("the violating row does not exist: %v", rejection)
			}
			shard.orders.Delete(ctx, id)
			delete(rows, id)
		}
	}
}
