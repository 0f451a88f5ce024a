// The plugin runs pgbench's default transaction, and returns pages of its history. ../README.md specifies the methods.
package main

import (
	"errors"
	"strings"
	"time"

	"quorate/typed"
)

const (
	tellerCount = 10
	fillerBytes = 84
	maxSumRows  = 500
)

type holder struct {
	Bid     int    `json:"bid"`
	Balance int    `json:"balance"`
	Filler  string `json:"filler"`
}

type branch struct {
	holder
	Changes int `json:"changes"`
}

type change struct {
	Tid   int       `json:"tid"`
	Bid   int       `json:"bid"`
	Aid   int       `json:"aid"`
	Delta int       `json:"delta"`
	Mtime time.Time `json:"mtime"`
}

type plainRow struct {
	Amount int    `json:"amount"`
	Kind   string `json:"kind"`
	Note   string `json:"note"`
	Fee    int    `json:"fee"`
}

type kind string

func (kind) EnumValues() []string { return []string{"credit", "debit"} }

// In Go, an integer's type gives its bounds, and a string has none. The default of a field is its zero value.
type richRow struct {
	Amount uint32  `json:"amount"`
	Kind   kind    `json:"kind"`
	Note   *string `json:"note"`
	Fee    uint    `json:"fee,omitzero"`
}

var (
	plugin   = typed.NewPlugin()
	accounts = typed.NewTable[int, holder](plugin, "accounts")
	tellers  = typed.NewTable[int, holder](plugin, "tellers")
	branches = typed.NewTable[int, branch](plugin, "branches")
	history  = typed.NewTable[int, change](plugin, "history")
	plain    = typed.NewTable[int, plainRow](plugin, "plain")
	rich     = typed.NewTable[int, richRow](plugin, "rich")
)

type loadArgs struct {
	First int `json:"first"`
	Count int `json:"count"`
}

var _ = typed.NewCommand(plugin, "load", "Creates accounts, tellers and the branch.",
	func(ctx *typed.Context, args loadArgs) (typed.None, error) {
		empty := holder{Filler: strings.Repeat(" ", fillerBytes)}
		for id := args.First; id < args.First+args.Count; id++ {
			accounts.Put(ctx, id, empty)
			if id < tellerCount {
				tellers.Put(ctx, id, empty)
			}
			if id == 0 {
				branches.Put(ctx, id, branch{holder: empty})
			}
		}
		return typed.None{}, nil
	})

type transactArgs struct {
	Aid   int `json:"aid"`
	Tid   int `json:"tid"`
	Delta int `json:"delta"`
}

var _ = typed.NewCommand(plugin, "transact", "Adds to an account, a teller and the branch.",
	func(ctx *typed.Context, args transactArgs) (int, error) {
		account, hasAccount := accounts.Get(ctx, args.Aid)
		teller, hasTeller := tellers.Get(ctx, args.Tid)
		branch, hasBranch := branches.Get(ctx, 0)
		if !hasAccount || !hasTeller || !hasBranch {
			return 0, errors.New("the account or the teller is not loaded")
		}
		id := branch.Changes
		account.Balance += args.Delta
		teller.Balance += args.Delta
		branch.Balance += args.Delta
		branch.Changes++
		accounts.Put(ctx, args.Aid, account)
		tellers.Put(ctx, args.Tid, teller)
		branches.Put(ctx, 0, branch)
		history.Put(ctx, id, change{Tid: args.Tid, Aid: args.Aid, Delta: args.Delta, Mtime: ctx.Time})
		return account.Balance, nil
	})

type firstArgs struct {
	First int `json:"first"`
}

var _ = typed.NewQuery(plugin, "statement", "Returns a page of the history.",
	func(ctx *typed.QueryContext, args firstArgs) (typed.Page[int, change], error) {
		return history.Gte(args.First).Page(ctx, typed.PageRequest{})
	})

type line struct {
	ID      int       `json:"id"`
	Account int       `json:"account"`
	Amount  int       `json:"amount"`
	Time    time.Time `json:"time"`
}

var _ = typed.NewQuery(plugin, "lines", "Returns a page of the history in another form.",
	func(ctx *typed.QueryContext, args firstArgs) ([]line, error) {
		page, err := history.Gte(args.First).Page(ctx, typed.PageRequest{})
		lines := make([]line, len(page.Rows))
		for i, row := range page.Rows {
			lines[i] = line{row.Key, row.Value.Aid, row.Value.Delta, row.Value.Mtime}
		}
		return lines, err
	})

type summed string

func (summed) EnumValues() []string { return []string{"accounts", "tellers", "branches", "history"} }

type sumArgs struct {
	Table summed `json:"table"`
	First int    `json:"first"`
}

type sum struct {
	Total int `json:"total"`
	Rows  int `json:"rows"`
	Last  int `json:"last"`
}

var _ = typed.NewQuery(plugin, "sum", "Adds up the balances or deltas of up to 500 rows.",
	func(ctx *typed.QueryContext, args sumArgs) (sum, error) {
		switch args.Table {
		case "accounts":
			return addUp(ctx, accounts.Gte(args.First), func(row holder) int { return row.Balance }), nil
		case "tellers":
			return addUp(ctx, tellers.Gte(args.First), func(row holder) int { return row.Balance }), nil
		case "branches":
			return addUp(ctx, branches.Gte(args.First), func(row branch) int { return row.Balance }), nil
		default:
			return addUp(ctx, history.Gte(args.First), func(row change) int { return row.Delta }), nil
		}
	})

func addUp[V any](ctx typed.Reader, rows typed.Range[int, V], amount func(V) int) (result sum) {
	for key, row := range rows.All(ctx) {
		result = sum{result.Total + amount(row), result.Rows + 1, key}
		if result.Rows == maxSumRows {
			break
		}
	}
	return result
}

var (
	_ = typed.NewCommand(plugin, "swap_plain", "Puts a row, and returns the previous one.", swap(plain))
	_ = typed.NewCommand(plugin, "swap_rich", "Puts a row, and returns the previous one.", swap(rich))
	_ = typed.NewQuery(plugin, "page_plain", "Returns the first page.", firstPage(plain))
	_ = typed.NewQuery(plugin, "page_rich", "Returns the first page.", firstPage(rich))
	_ = typed.NewQuery(plugin, "values_plain", "Returns the rows of the first page.", firstValues(plain))
	_ = typed.NewQuery(plugin, "values_rich", "Returns the rows of the first page.", firstValues(rich))
)

type swapArgs[V any] struct {
	ID  int `json:"id"`
	Row V   `json:"row"`
}

func swap[V any](table typed.Table[int, V]) func(*typed.Context, swapArgs[V]) (*V, error) {
	return func(ctx *typed.Context, args swapArgs[V]) (*V, error) {
		previous, found := table.Get(ctx, args.ID)
		table.Put(ctx, args.ID, args.Row)
		if !found {
			return nil, nil
		}
		return &previous, nil
	}
}

type limitArgs struct {
	Limit int `json:"limit"`
}

func firstPage[V any](table typed.Table[int, V]) func(*typed.QueryContext, limitArgs) (typed.Page[int, V], error) {
	return func(ctx *typed.QueryContext, args limitArgs) (typed.Page[int, V], error) {
		return table.Page(ctx, typed.PageRequest{Limit: &args.Limit})
	}
}

func firstValues[V any](table typed.Table[int, V]) func(*typed.QueryContext, limitArgs) ([]V, error) {
	return func(ctx *typed.QueryContext, args limitArgs) ([]V, error) {
		page, err := table.Page(ctx, typed.PageRequest{Limit: &args.Limit})
		values := make([]V, len(page.Rows))
		for i, row := range page.Rows {
			values[i] = row.Value
		}
		return values, err
	}
}

func main() {}
