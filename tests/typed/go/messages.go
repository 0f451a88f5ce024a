package main

import (
	"fmt"
	"strings"

	"example/probe/stub"
	"quorate/typed"
)

type (
	doneArgs struct {
		ID string `json:"id"`
	}
	forwardArgs struct {
		routed
		doneArgs
		Group  string `json:"group"`
		Kind   string `json:"kind"`
		Values values `json:"values,omitzero"`
		Amount int    `json:"amount,omitzero"`
	}
	fetchArgs struct {
		routed
		doneArgs
		Endpoint string `json:"endpoint"`
		Method   string `json:"method"`
		Path     string `json:"path"`
		Body     string `json:"body"`
	}
)

var forward = typed.NewCommand(plugin, "forward", "Sends a message.",
	func(ctx *typed.Context, args forwardArgs) (typed.None, error) {
		switch args.Kind {
		case "add":
			stub.Add.Send(ctx, args.Group, stub.AddArgs{Name: args.ID, Amount: args.Amount}, addDone.With(args.doneArgs))
		case "echo":
			stub.Echo.Send(ctx, args.Group, toStub(args.Values), echoDone.With(args.doneArgs))
		case "crash":
			stub.Crash.Send(ctx, args.Group, stub.CrashArgs{}, crashDone.With(args.doneArgs))
		case "fill":
			stub.Fill.Send(ctx, args.Group, stub.FillArgs{Route: args.ID, Name: "sent", Count: 1, Value: args.Route}, nil)
		default:
			return typed.None{}, typed.InvalidArgument("kind", "expected add, echo, crash or fill")
		}
		return typed.None{}, nil
	})

var fetch = typed.NewCommand(plugin, "fetch", "Makes an HTTP call.",
	func(ctx *typed.Context, args fetchArgs) (typed.None, error) {
		ctx.Fetch(args.Endpoint, typed.HTTPRequest{
			Method: args.Method, Path: args.Path, Headers: map[string]string{"x-probe": args.ID}, Body: []byte(args.Body),
		}, fetched.With(args.doneArgs))
		return typed.None{}, nil
	})

var addDone = typed.NewCallback(plugin, "addDone", "Records the outcome of add.",
	func(ctx *typed.Context, args doneArgs, outcome typed.Outcome[int]) error {
		if total, _ := outcome.Result(); total == 1 {
			_, self, _ := strings.Cut(ctx.Group().Name, "/")
			stub.Add.Send(ctx, self, stub.AddArgs{Name: args.ID + "+", Amount: 1}, nil)
		} else if total == 13 && ctx.Attempt == 1 {
			return errRefused
		}
		return recordOutcome(ctx, args, outcome, func(total int) string { return fmt.Sprint(total) })
	})

var echoDone = typed.NewCallback(plugin, "echoDone", "Records the outcome of echo.",
	func(ctx *typed.Context, args doneArgs, outcome typed.Outcome[stub.Values]) error {
		return recordOutcome(ctx, args, outcome, func(v stub.Values) string { return fromStub(v).native() })
	})

var crashDone = typed.NewCallback(plugin, "crashDone", "Records the outcome of crash.",
	func(ctx *typed.Context, args doneArgs, outcome typed.Outcome[typed.None]) error {
		return recordOutcome(ctx, args, outcome, nil)
	})

var fetched = typed.NewCallback(plugin, "fetched", "Records the outcome of an HTTP call.",
	func(ctx *typed.Context, args doneArgs, outcome typed.Outcome[typed.HTTPResponse]) error {
		return recordOutcome(ctx, args, outcome, func(r typed.HTTPResponse) string {
			return fmt.Sprintf("%d %s %s", r.Status, r.Headers["content-type"], r.Text())
		})
	})

// recordOutcome reads the result only if there is a function to format it.
func recordOutcome[R any](ctx *typed.Context, args doneArgs, outcome typed.Outcome[R], format func(R) string) error {
	text := string(outcome.Status)
	if data, ok := stub.Negative.Match(outcome.Rejection); ok {
		text += fmt.Sprint(" NEGATIVE ", data.Total)
	} else if outcome.Status == typed.Rejected {
		text += " " + outcome.Rejection.Code
	} else if outcome.Status == typed.Applied && format != nil {
		result, err := outcome.Result()
		if err != nil {
			return err
		}
		text += " " + format(result)
	}
	rows.Put(ctx, rowKey{args.ID, ctx.Attempt}, row{text})
	return nil
}

func toStub(v values) stub.Values {
	return stub.Values{
		Text: v.Text, Flag: v.Flag, Integer: v.Integer, Float: v.Float, Int64: v.Int64, Uint64: v.Uint64, Decimal: v.Decimal,
		Bytes: v.Bytes, Time: v.Time, Color: (*stub.Color)(v.Color), List: v.List, Map: v.Map, Items: convertItems[stub.Item](v.Items),
	}
}

func fromStub(v stub.Values) values {
	return values{
		Text: v.Text, Flag: v.Flag, Integer: v.Integer, Float: v.Float, Int64: v.Int64, Uint64: v.Uint64, Decimal: v.Decimal,
		Bytes: v.Bytes, Time: v.Time, Color: (*color)(v.Color), List: v.List, Map: v.Map, Items: convertItems[item](v.Items),
	}
}

// convertItems keeps an absent list distinct from an empty one.
func convertItems[To, From item | stub.Item](items []From) []To {
	if items == nil {
		return nil
	}
	converted := make([]To, len(items))
	for i := range items {
		converted[i] = To(items[i])
	}
	return converted
}
