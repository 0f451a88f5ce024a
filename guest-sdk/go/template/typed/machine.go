// A starter plugin with named counters.
package main

import (
	"quorate/typed"
	_ "quorate/typed/operators" // lets `quorate group calls` retry and cancel failing calls
)

type addArgs struct {
	Name   string `json:"name"`
	Amount int    `json:"amount"`
}

type counter struct {
	Name  string `json:"name"`
	Total int    `json:"total"`
}

var (
	plugin      = typed.NewPlugin()
	counters    = typed.NewTable[string, int](plugin, "counters")
	added       = typed.NewEvent[counter](plugin, "added", "A counter changed.")
	errNegative = typed.NewRejection(plugin, "NEGATIVE", "The total would be negative.")
)

var add = typed.NewCommand(plugin, "add", "Adds to a counter, and returns its total.",
	func(ctx *typed.Context, args addArgs) (int, error) {
		total, _ := counters.Get(ctx, args.Name)
		if total += args.Amount; total < 0 {
			return 0, errNegative
		}
		counters.Put(ctx, args.Name, total)
		added.Emit(ctx, counter{args.Name, total})
		return total, nil
	})

var list = typed.NewQuery(plugin, "list", "Lists the counters by name.",
	func(ctx *typed.QueryContext, page typed.PageRequest) (typed.Page[string, int], error) {
		return counters.Page(ctx, page)
	})

type storedCounter struct {
	Value int `json:"value"`
}

type validArgs struct {
	Rows []storedCounter `json:"rows"`
}

var _ = typed.NewQuery(plugin, "valid", "The invariant in simulation.toml: no counter is negative.",
	func(_ *typed.QueryContext, args validArgs) (bool, error) {
		for _, row := range args.Rows {
			if row.Value < 0 {
				return false, nil
			}
		}
		return true, nil
	})

func main() {}
