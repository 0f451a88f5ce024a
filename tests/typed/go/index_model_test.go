package main

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"quorate/typed"
)

// longText makes an entry too long.
var longText = strings.Repeat("x", 4100)

// A modelIndex computes an index by filtering and sorting rows.
type modelIndex struct {
	typed.Index[int, order]
	fields []string
	// get is nil unless the index is unique.
	get func(typed.Reader, string) (typed.Row[int, order], bool)
}

// values returns nil if the row has no entry.
func (x modelIndex) values(row order) (values []any) {
	for _, field := range x.fields {
		switch {
		case field == "status":
			values = append(values, row.Status)
		case field == "total":
			values = append(values, row.Total)
		case field == "paid":
			values = append(values, row.Paid)
		case row.Code == nil:
			return nil
		default:
			values = append(values, *row.Code)
		}
	}
	return values
}

func (x modelIndex) isTooLong(row order) bool { return slices.Contains(x.values(row), any(longText)) }

func (x modelIndex) isDuplicate(rows map[int]order, id int, row order) bool {
	if values := x.values(row); x.get != nil && values != nil {
		for otherID, other := range rows {
			if otherID != id && slices.Equal(x.values(other), values) {
				return true
			}
		}
	}
	return false
}

// compareLeading compares the leading values with parts.
func compareLeading(values, parts []any) int {
	return slices.CompareFunc(values[:len(parts)], parts, func(a, b any) int {
		switch a := a.(type) {
		case int64:
			return cmp.Compare(a, b.(int64))
		case string:
			return cmp.Compare(a, b.(string))
		}
		return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b))
	})
}

// selectRandomly returns a range with a random prefix, bounds and direction, and the rows that it must yield.
func (x modelIndex) selectRandomly(random *rand.Rand, rows map[int]order) (typed.Range[int, order], []typed.Row[int, order]) {
	ids := slices.DeleteFunc(slices.Collect(maps.Keys(rows)), func(id int) bool { return x.values(rows[id]) == nil })
	slices.SortFunc(ids, func(a, b int) int {
		return cmp.Or(compareLeading(x.values(rows[a]), x.values(rows[b])), cmp.Compare(a, b))
	})
	selected := x.Range
	restrict := func(method func(...any) typed.Range[int, order], orders ...int) {
		if parts := x.values(randomOrder(random)); parts != nil && random.IntN(4) == 0 {
			parts = parts[:1+random.IntN(len(parts))]
			selected = method(parts...)
			ids = slices.DeleteFunc(ids, func(id int) bool {
				return !slices.Contains(orders, compareLeading(x.values(rows[id]), parts))
			})
		}
	}
	restrict(x.Prefix, 0)
	restrict(selected.Gt, 1)
	restrict(selected.Gte, 0, 1)
	restrict(selected.Lt, -1)
	restrict(selected.Lte, -1, 0)
	if random.IntN(2) == 0 {
		selected = selected.Reverse()
		slices.Reverse(ids)
	}
	var want []typed.Row[int, order]
	for _, id := range ids {
		want = append(want, typed.Row[int, order]{Key: id, Value: rows[id]})
	}
	return selected, want
}

func randomOrder(random *rand.Rand) order {
	statuses := []string{"", "a", "a\x00", "ab", "é"}
	row := order{Status: statuses[random.IntN(len(statuses))], Total: random.Int64N(9) - 4, Paid: random.IntN(2) == 0}
	switch code, chance := fmt.Sprint(random.IntN(3000)), random.IntN(400); {
	case chance == 0:
		row.Status = longText
	case chance == 1:
		row.Code = &longText
	case chance < 10:
		row.Code = new(string)
	case chance < 300:
		row.Code = &code
	}
	return row
}

// A version is a plugin with some indexes. Its other table and its scheduled calls are for builds to skip.
type version struct {
	plugin  *typed.Plugin
	orders  typed.Table[int, order]
	indexes []modelIndex
	clutter typed.Command[routed, typed.None]
}

// newVersion takes a choice for each index: 0 omits it, and 1 and 2 are different definitions.
func newVersion(choices [3]int) version {
	p := typed.NewPlugin()
	v := version{plugin: p, orders: typed.NewTable[int, order](p, "orders")}
	definitions := [3][3][]string{
		{nil, {"status", "total"}, {"total", "paid", "status"}},
		{nil, {"code"}, {"code"}},
		{nil, {"paid"}, {"status"}},
	}
	for i, name := range []string{"c", "a", "ab"} {
		if fields := definitions[i][choices[i]]; name == "a" && choices[i] == 1 {
			unique := typed.NewUniqueIndex[string](v.orders, name, fields...)
			v.indexes = append(v.indexes, modelIndex{unique.Index, fields, unique.Get})
		} else if fields != nil {
			v.indexes = append(v.indexes, modelIndex{typed.NewIndex(v.orders, name, fields...), fields, nil})
		}
	}
	other := typed.NewTable[int, order](p, "order")
	later := typed.NewScheduled(p, "later", "", func(*typed.Context, typed.None) error { return nil })
	v.clutter = typed.NewCommand(p, "clutter", "", func(ctx *typed.Context, _ routed) (typed.None, error) {
		for id := range 70 {
			other.Put(ctx, id, order{})
			later.Schedule(ctx, fmt.Sprint(id), ctx.Time.AddDate(1, 0, 0), typed.None{})
		}
		return typed.None{}, nil
	})
	return v
}
