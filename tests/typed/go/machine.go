// The probe of the typed Go SDK. ../README.md specifies its behavior.
package main

import (
	"time"

	"quorate"
	"quorate/caller"
	"quorate/typed"
)

type (
	rowKey struct {
		Name   string `json:"name"`
		Number int    `json:"number"`
	}
	row struct {
		Value string `json:"value"`
	}
	counter struct {
		Name  string `json:"name"`
		Total int    `json:"total"`
	}
	deficit struct {
		Total int `json:"total"`
	}
	attempt struct {
		ID      string `json:"id"`
		Attempt int    `json:"attempt"`
	}
	routed struct {
		Route string `json:"route" quorate:"routingKey"`
	}
	addArgs struct {
		Name   string `json:"name"`
		Amount int    `json:"amount"`
	}
	fillArgs struct {
		routed
		Name  string `json:"name"`
		Start int    `json:"start"`
		Count int    `json:"count"`
		Value string `json:"value"`
	}
	rowArgs struct {
		routed
		rowKey
	}
	bound struct {
		Name   string `json:"name"`
		Number *int   `json:"number"`
	}
	listArgs struct {
		routed
		Name *string `json:"name"`
		bounds[bound]
		typed.PageRequest
	}
	runArgs struct {
		ID      string `json:"id"`
		Failure string `json:"failure,omitzero"`
	}
	planArgs struct {
		routed
		runArgs
		At time.Time `json:"at"`
	}
	cancelArgs struct {
		routed
		ID string `json:"id"`
	}
)

var (
	plugin     = typed.NewPlugin()
	rows       = typed.NewTable[rowKey, row](plugin, "rows")
	counters   = typed.NewTable[string, int](plugin, "counters")
	added      = typed.NewEvent[counter](plugin, "added", "A counter changed.")
	ran        = typed.NewEvent[attempt](plugin, "ran", "A scheduled call ran.")
	negative   = typed.NewDataRejection[deficit](plugin, "NEGATIVE", "The total would be negative.")
	errRefused = typed.NewRejection(plugin, "REFUSED", "The scheduled call was told to fail.")
)

var add = typed.NewCommand(plugin, "add", "Adds to a counter.", func(ctx *typed.Context, args addArgs) (int, error) {
	total, _ := counters.Get(ctx, args.Name)
	total += args.Amount
	counters.Put(ctx, args.Name, total)
	added.Emit(ctx, counter{args.Name, total})
	if total < 0 {
		return 0, negative.With(deficit{total})
	}
	return total, nil
})

var fill = typed.NewCommand(plugin, "fill", "Puts rows.", func(ctx *typed.Context, args fillArgs) (typed.None, error) {
	for i := range args.Count {
		rows.Put(ctx, rowKey{args.Name, args.Start + i}, row{args.Value})
	}
	return typed.None{}, nil
})

var remove = typed.NewCommand(plugin, "remove", "Deletes a row.",
	func(ctx *typed.Context, args rowArgs) (typed.None, error) {
		rows.Delete(ctx, args.rowKey)
		return typed.None{}, nil
	})

var get = typed.NewQuery(plugin, "get", "Returns a row.", func(ctx *typed.QueryContext, args rowArgs) (*row, error) {
	if value, found := rows.Get(ctx, args.rowKey); found {
		return &value, nil
	}
	return nil, nil
})

var list = typed.NewQuery(plugin, "list", "Returns a page of rows.",
	func(ctx *typed.QueryContext, args listArgs) (typed.Page[rowKey, row], error) {
		selected := rows.Range
		if args.Name != nil {
			selected = rows.Prefix(*args.Name)
		}
		selected = narrow(selected, args.bounds, func(b bound) []any {
			if b.Number == nil {
				return []any{b.Name}
			}
			return []any{b.Name, *b.Number}
		})
		return selected.Page(ctx, args.PageRequest)
	})

type bounds[B any] struct {
	Gt      *B   `json:"gt"`
	Gte     *B   `json:"gte"`
	Lt      *B   `json:"lt"`
	Lte     *B   `json:"lte"`
	Reverse bool `json:"reverse,omitzero"`
}

func narrow[K comparable, V, B any](r typed.Range[K, V], b bounds[B], parts func(B) []any) typed.Range[K, V] {
	if b.Gt != nil {
		r = r.Gt(parts(*b.Gt)...)
	}
	if b.Gte != nil {
		r = r.Gte(parts(*b.Gte)...)
	}
	if b.Lt != nil {
		r = r.Lt(parts(*b.Lt)...)
	}
	if b.Lte != nil {
		r = r.Lte(parts(*b.Lte)...)
	}
	if b.Reverse {
		r = r.Reverse()
	}
	return r
}

var plan = typed.NewCommand(plugin, "plan", "Schedules run.", func(ctx *typed.Context, args planArgs) (typed.None, error) {
	run.Schedule(ctx, args.ID, args.At, args.runArgs)
	return typed.None{}, nil
})

var cancel = typed.NewCommand(plugin, "cancel", "Cancels a call.",
	func(ctx *typed.Context, args cancelArgs) (typed.None, error) {
		ctx.Cancel(args.ID)
		return typed.None{}, nil
	})

var run = typed.NewScheduled(plugin, "run", "Records its attempt.", func(ctx *typed.Context, args runArgs) error {
	rows.Put(ctx, rowKey{args.ID, ctx.Attempt}, row{"ran"})
	ran.Emit(ctx, attempt{args.ID, ctx.Attempt})
	if ctx.Attempt <= 2 && args.Failure == "reject" {
		return errRefused
	}
	if ctx.Attempt <= 2 && args.Failure == "trap" {
		panic("the scheduled call crashed")
	}
	return nil
})

var sign = typed.NewCommand(plugin, "sign", "Returns the caller.",
	func(ctx *typed.Context, _ typed.None) (*caller.Identity, error) { return ctx.Caller(), nil })

var whoami = typed.NewQuery(plugin, "whoami", "Returns the caller.",
	func(ctx *typed.QueryContext, _ typed.None) (*caller.Identity, error) { return ctx.Caller(), nil })

var crash = typed.NewCommand(plugin, "crash", "Traps.", func(ctx *typed.Context, _ typed.None) (typed.None, error) {
	ctx.Log(quorate.Info, "about to crash")
	panic("probe crashed")
})

func init() {
	plugin.SetStateVersion(1, func(m *typed.Migration) error {
		typed.Convert(m, rows, func(_ rowKey, old row) row { return row{old.Value + "!"} })
		return nil
	})
}

func main() {}
