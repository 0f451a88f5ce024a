package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"example/probe/stub"
	"quorate"
	"quorate/answers"
	"quorate/caller"
	"quorate/store"
	"quorate/typed"
	"quorate/typed/typedtest"
)

func forwardTo(h *typedtest.Harness, group, id, kind string, amount int) {
	must(typedtest.Submit(h, forward, forwardArgs{route, doneArgs{id}, group, kind, values{}, amount}))
}

func recorded(h *typedtest.Harness, id string, attempt int) string {
	if row := must(typedtest.Query(h, get, rowArgs{route, rowKey{id, attempt}})); row != nil {
		return row.Value
	}
	return ""
}

// inCommand runs a function as a new command of a plugin.
func inCommand(t *testing.T, p *typed.Plugin, run func(*typed.Context)) (*typedtest.Harness, error) {
	start := typed.NewCommand(p, "start", "", func(ctx *typed.Context, _ routed) (typed.None, error) {
		run(ctx)
		return typed.None{}, nil
	})
	h := typedtest.New(t, p)
	return h, failure(typedtest.Submit(h, start, route))
}

// awaiting sends a command without arguments to the group "peer". Its callback fills in the outcome.
func awaiting[R any](t *testing.T, method string) (*typedtest.Harness, *typed.Outcome[R]) {
	p, seen := typed.NewPlugin(), new(typed.Outcome[R])
	done := typed.NewCallback(p, "done", "", func(_ *typed.Context, _ typed.None, outcome typed.Outcome[R]) error {
		*seen = outcome
		return nil
	})
	return must(inCommand(t, p, func(ctx *typed.Context) {
		typed.NewRemote[typed.None, R](method, "").Send(ctx, "peer", typed.None{}, done.With(typed.None{}))
	})), seen
}

func outcomeOf[R any](t *testing.T, answer typedtest.Outcome) typed.Outcome[R] {
	h, seen := awaiting[R](t, "m")
	message := h.Messages()[0]
	equal(t, h.Answer(message, answer), nil)
	mentions(t, h.Answer(message, answer), "not pending")
	return *seen
}

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

func TestMessagesAndAnswersHaveTheSharedFormat(t *testing.T) {
	h, tag := typedtest.New(t, plugin), `{"method":"addDone","args":{"id":"a"}}`
	forwardTo(h, "acme/bank", "a", "add", 2)
	forwardTo(h, "bank", "b", "fill", 0)
	equal(t, h.Messages(), []*typedtest.Message{
		{Origin: "r", To: "acme/bank", Command: `{"method":"add","args":{"name":"a","amount":2}}`, Tag: tag},
		{Origin: "r", To: "bank", Key: "b",
			Command: `{"method":"fill","args":{"route":"b","name":"sent","start":0,"count":1,"value":"r"}}`},
	})
	equal(t, fmt.Sprint(typedtest.Args(h.Messages()[0], stub.Add)), "{a 2} true")
	equal(t, fmt.Sprint(typedtest.Args(h.Messages()[1], stub.Add)), "{ 0} false")
	h.Access(func(*typed.Migration) {
		equal(t, len(store.View{}.Scan(nil, nil, 1, false)), 0)
		for _, id := range []string{"$answer.17.3", "$answer.17.3+", "$answer.17.3++"} {
			answer := answers.Answer{Origin: []byte("r"), Tag: []byte(tag), Outcome: answers.Rejection, Payload: []byte(id)}
			equal(t, plugin.Answered(&quorate.Context{Index: 17, Ordinal: 3, TimeMs: 9}, answer), nil)
			stored, _ := store.View{}.Get([]byte("\xfe\x01r\x00\x01\x02" + id + "\x00\x01"))
			equal(t, string(stored), string(quorate.Ordered(9))+"\x00\x00\x00\x00"+"\x00\x03\x00\x00\x00\x26"+tag+id)
		}
	})

	description := parse[struct{ Scheduled map[string]map[string]any }](must(h.QueryJSON(`{"method":"$describe"}`)))
	equal(t, []any{description.Scheduled["addDone"]["callback"], description.Scheduled["run"]["callback"]}, []any{true, nil})
	mentions(t, failure(h.SubmitJSON(tag)), "unknown method")
}

func TestDeliverRunsReceiversAndCallbacks(t *testing.T) {
	var network typedtest.Network
	east, west := network.Join("east", typedtest.New(t, plugin)), network.Join("acme/west", typedtest.New(t, plugin))
	for _, amount := range []int{1, -4, 13} {
		forwardTo(east, "acme/west", fmt.Sprint(amount), "add", amount)
	}
	forwardTo(east, "acme/west", "crash", "crash", 0)
	forwardTo(east, "acme/west", "r", "fill", 0)
	forwardTo(east, "west", "late", "add", 2)
	equal(t, errors.Is(network.Deliver(), errRefused), true)
	for id, want := range map[string]string{"1": "applied 1", "-4": "rejected NEGATIVE -4", "crash": "rejected $TRAPPED", "13": ""} {
		equal(t, recorded(east, id, 1), want)
	}
	equal(t, typedtest.Events(east, added), []counter{{"1+", 1}})
	equal(t, recorded(west, "sent", 0), "r")
	equal(t, network.Advance(2*time.Second), nil)
	equal(t, recorded(east, "13", 2), "applied 13")
	equal(t, typedtest.Events(west, added), []counter{{"1", 1}, {"13", 13}})

	equal(t, len(east.Messages()), 1)
	network.Join("west", typedtest.New(t, plugin))
	sender, signed := awaiting[caller.Identity](t, "sign")
	network.Join("acme/shop", sender)
	network.Join("acme/peer", typedtest.New(t, plugin))
	equal(t, network.Deliver(), nil)
	equal(t, recorded(east, "late", 1), "applied 2")
	equal(t, must(signed.Result()), caller.Identity{Tenant: "acme", Name: "group:shop", Role: "group"})
}

func TestVectorsPassThroughTheStub(t *testing.T) {
	type vector struct {
		Field, Native string
		JSON          json.RawMessage
	}
	var network typedtest.Network
	h := network.Join("self", typedtest.New(t, plugin))
	vectors := parse[map[string][]vector](string(must(os.ReadFile("../vectors.json"))))["valid"]
	equal(t, len(vectors) > 32, true) // more callbacks than one dispatch runs
	for i, v := range vectors {
		const format = `{"method":"forward","args":{"route":"r","id":"%d","group":"self","kind":"echo","values":{%q:%s}}}`
		must(h.SubmitJSON(fmt.Sprintf(format, i, v.Field, v.JSON)))
	}
	equal(t, network.Deliver(), nil)
	for i, v := range vectors {
		equal(t, recorded(h, fmt.Sprint(i), 1), "applied "+v.Native)
	}
}

func TestDeliverIsBoundedAndRejectedCallsSendNothing(t *testing.T) {
	p := typed.NewPlugin()
	ping := typed.NewCommand(p, "ping", "", func(ctx *typed.Context, args routed) (int, error) {
		typed.NewRemote[routed, int]("ping", "").Send(ctx, "self", args, nil)
		if args != route {
			return 0, errRefused
		}
		return 0, nil
	})
	var network typedtest.Network
	h := network.Join("self", typedtest.New(t, p))
	mentions(t, failure(typedtest.Submit(h, ping, routed{"other"})), "told to fail")
	equal(t, len(h.Messages()), 0)
	must(typedtest.Submit(h, ping, route))
	mentions(t, network.Deliver(), "after 1000 deliveries")
	// The receiver rejects a message with another routing key, which ends the loop.
	h.Messages()[0].Key = ""
	equal(t, network.Deliver(), nil)
}

func TestACallbackRunsForAnyAnswer(t *testing.T) {
	rejected := func(payload string) typed.Rejection {
		return *outcomeOf[int](t, typedtest.Outcome{Kind: answers.Rejection, Payload: payload}).Rejection
	}
	for _, payload := range []string{"", "no", "{}", `{"code":"A"}`, `{"code":1,"message":""}`, `{"code":"A"`, nested(16 << 10)} {
		equal(t, rejected(payload), typed.Rejection{Code: "$UNTYPED", Message: payload})
	}
	equal(t, rejected(strings.Repeat("\xff", 40<<10)).Message == strings.Repeat("\ufffd", 32<<10), true)
	for _, data := range []string{"1", `{"}": "\"],\\", "b": []}`, nested(5000)} {
		equal(t, rejected(` { "data" : `+data+` ,"code":"A","message":"\ud800"}`),
			typed.Rejection{Code: "A", Message: "\ufffd", Data: []byte(data)})
	}
	equal(t, outcomeOf[int](t, typedtest.Outcome{Kind: answers.Refused}).Rejection.Code, "$REFUSED")

	for problem, c := range map[string]struct {
		answer typedtest.Outcome
		status typed.Status
	}{
		"is unknown":     {typedtest.Unknown(), typed.Unknown},
		"is rejected":    {typedtest.Rejected(stub.ErrRefused), typed.Rejected},
		"not fit int":    {typedtest.Applied("text"), typed.Applied},
		"exceeds 32 KiB": {typedtest.Applied(make([]byte, 32<<10)), typed.Applied},
		"64 nested":      {typedtest.Outcome{Kind: answers.Reply, Payload: nested(5000)}, typed.Applied},
	} {
		outcome := outcomeOf[int](t, c.answer)
		equal(t, outcome.Status, c.status)
		equal(t, errors.Is(outcome.Rejection, stub.ErrRefused), c.status == typed.Rejected)
		mentions(t, failure(outcome.Result()), problem)
	}
	newer := typedtest.Applied(map[string]string{"color": "blue", "added": "later"})
	equal(t, *must(outcomeOf[stub.Values](t, newer).Result()).Color, "blue")
}

func TestACallbackWaitsForAPluginThatDefinesIt(t *testing.T) {
	h, _ := awaiting[int](t, "m")
	without, with, attempt := typed.NewPlugin(), typed.NewPlugin(), 0
	typed.NewScheduled(without, "done", "", func(*typed.Context, typed.None) error { return nil })
	typed.NewCallback(with, "done", "", func(ctx *typed.Context, _ typed.None, _ typed.Outcome[int]) error {
		attempt = ctx.Attempt
		return nil
	})
	equal(t, h.Upgrade(without), nil)
	mentions(t, h.Answer(h.Messages()[0], typedtest.Applied(1)), `unknown method "done"; callbacks`)
	equal(t, errors.Join(h.Upgrade(with), h.Advance(time.Minute)), nil)
	equal(t, attempt, 2)
}

func TestFetch(t *testing.T) {
	var network typedtest.Network
	h := network.Join("shop", typedtest.New(t, plugin))
	network.Serve("pay", func(r typed.HTTPRequest) typed.HTTPResponse {
		body := fmt.Appendf(nil, "%s %s %v %s\xff", r.Method, r.Path, r.Headers, r.Body)
		return typed.HTTPResponse{Status: 402, Headers: map[string]string{"Content-Type": "text/plain"}, Body: body}
	})
	for _, endpoint := range []string{"pay", "shop"} {
		must(typedtest.Submit(h, fetch, fetchArgs{route, doneArgs{"a"}, endpoint, "PUT", "/x?y=1", "b\nc"}))
	}
	equal(t, network.Deliver(), nil)
	equal(t, recorded(h, "a", 1), "applied 402 text/plain PUT /x?y=1 map[x-probe:a] b\nc\ufffd")
	equal(t, len(h.Messages()), 1)

	for want, request := range map[string]typed.HTTPRequest{
		`{"method":"GET","path":"/"}`: {Path: "/"},
		`{"method":"POST","path":"/","headers":{"a":"b","content-type":"application/json"}}` + "\n[5]": {
			Method: "POST", Path: "/", Headers: map[string]string{"a": "b"}, JSON: []int64{5}},
		`{"method":"PUT","path":"/","headers":{"Content-Type":"x"}}` + "\n0": {
			Method: "PUT", Path: "/", Headers: map[string]string{"Content-Type": "x"}, JSON: 0},
	} {
		h := must(inCommand(t, typed.NewPlugin(), func(ctx *typed.Context) { ctx.Fetch("pay", request, nil) }))
		equal(t, *h.Messages()[0], typedtest.Message{Origin: "r", To: "endpoint:pay", Command: want})
	}

	var value any
	decode := func(body string) error {
		answer := typedtest.Applied(typed.HTTPResponse{Status: 200, Body: []byte(body)})
		return must(outcomeOf[typed.HTTPResponse](t, answer).Result()).JSON(&value)
	}
	equal(t, decode(`["ok"]`), nil)
	equal[any](t, value, []any{"ok"})
	var exact struct{ ID int64 }
	equal(t, typed.HTTPResponse{Body: []byte(`{"id":9007199254740993}`)}.JSON(&exact), nil)
	equal(t, exact.ID, 1<<53+1)
	mentions(t, decode(strings.Repeat("1", 32<<10)), "truncated")
	mentions(t, decode(nested(65)), "64 nested")
}

func binding[A any](args A) func(*typed.Context) {
	done := typed.NewCallback(typed.NewPlugin(), "done", "", func(*typed.Context, A, typed.Outcome[int]) error { return nil })
	return func(ctx *typed.Context) { stub.Add.Send(ctx, "bank", stub.AddArgs{}, done.With(args)) }
}

func TestSendingMistakes(t *testing.T) {
	filling := func(count int, to, key, value string) func(*typed.Context) {
		return func(ctx *typed.Context) {
			for range count {
				stub.Fill.Send(ctx, to, stub.FillArgs{Route: key, Value: value}, nil)
			}
		}
	}
	fetching := func(endpoint string, request typed.HTTPRequest) func(*typed.Context) {
		return func(ctx *typed.Context) { ctx.Fetch(endpoint, request, nil) }
	}
	long := strings.Repeat("x", 64<<10)
	mistakes := map[string]func(*typed.Context){
		"routing key route of fill": filling(1, "bank", "", ""),
		"1 to 1024 bytes":           filling(1, "bank", long[:1025], ""),
		"exceeds 65536 bytes":       filling(1, "bank", "k", long),
		"256 messages":              filling(257, "bank", "k", ""),
		"1 MiB":                     filling(32, "bank", "k", long[:32<<10]),
		"done exceeds 4096 bytes":   binding(doneArgs{long[:4<<10]}),
		"argument route differs":    binding(routed{"other"}),
		"64 nested":                 binding(struct{ X typed.JSON }{typed.JSON(nested(63))}),
		"expected an object":        binding(1),
		"callback is not defined":   func(*typed.Context) { typed.Callback[routed, int]{}.With(route) },
		"command is not defined":    func(ctx *typed.Context) { typed.Remote[routed, int]{}.Send(ctx, "bank", route, nil) },
		"lowercase letters":         fetching("acme/pay", typed.HTTPRequest{Path: "/"}),
		"path must start":           fetching("pay", typed.HTTPRequest{Path: "x"}),
		"either Body or JSON":       fetching("pay", typed.HTTPRequest{Path: "/", Body: []byte("1"), JSON: 1}),
		"unsupported type":          fetching("pay", typed.HTTPRequest{Path: "/", JSON: func() {}}),
	}
	for _, to := range []string{"", "/a", "a/", "a/b/c", "Bank", "-a", "a-", "endpoint:pay", long[:64]} {
		mistakes[fmt.Sprintf("invalid destination %q", to)] = filling(1, to, "k", "")
	}
	for want, mistake := range mistakes {
		mentions(t, failure(inCommand(t, typed.NewPlugin(), mistake)), "trapped", want)
	}
}

func TestTypesThatStubsNeed(t *testing.T) {
	type pair struct {
		typed.Tuple
		Count int64
		Rest  *pair
	}
	type shapes struct {
		Pair     pair       `json:"pair"`
		Any      typed.JSON `json:"" quorateName:"a,b"`
		Nullable *bool      `json:"nullable" quorate:"required"`
	}
	const encoded = `{"pair":["1",["2",null]],"a,b":{"x":[1.0]},"nullable":null}`
	value := shapes{Pair: pair{Count: 1, Rest: &pair{Count: 2}}, Any: typed.JSON(`{"x":[1.0]}`)}
	equal(t, typedtest.Applied(value).Payload, encoded)
	equal(t, must(outcomeOf[shapes](t, typedtest.Applied(value)).Result()), value)
	equal(t, must(returning(t, typed.JSON(nil), nil)), "null")
	mentions(t, failure(returning(t, typed.JSON("{"), nil)), "valid JSON")

	p := typed.NewPlugin()
	commandWith[shapes](p)
	const schema = `"a,b":{},"nullable":{"anyOf":[{"type":"boolean"},{"type":"null"}]}},"required":["pair","a,b","nullable"]`
	equal(t, strings.Contains(must(typedtest.New(t, p).QueryJSON(`{"method":"$describe"}`)), schema), true)
}
