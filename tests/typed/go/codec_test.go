package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorate"
	"quorate/typed"
	"quorate/typed/typedtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func failure[T any](_ T, err error) error { return err }

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func mentions(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want an error that mentions %q", err, part)
		}
	}
}

func parse[T any](text string) (value T) {
	err := json.Unmarshal([]byte(text), &value)
	return must(value, err)
}

func wantInvalid(t *testing.T, err error, path string) {
	t.Helper()
	var rejection *typed.Rejection
	if !errors.As(err, &rejection) || rejection.Code != "INVALID_ARGUMENTS" {
		t.Fatalf("got %v, want INVALID_ARGUMENTS for %q", err, path)
	}
	equal(t, parse[map[string]string](string(rejection.Data)), map[string]string{"field": path})
}

func request(method, field string, value []byte) string {
	return fmt.Sprintf(`{"method":%q,"args":{%q:%s}}`, method, field, value)
}

func TestVectors(t *testing.T) {
	type vector struct {
		Field, Native, Path string
		JSON, Input         json.RawMessage
	}
	vectors := parse[map[string][]vector](string(must(os.ReadFile("../vectors.json"))))
	equal(t, len(vectors["valid"]) > 0 && len(vectors["invalid"]) > 0, true)
	h := typedtest.New(t, plugin)
	for i, v := range vectors["valid"] {
		if v.Input == nil {
			v.Input = v.JSON
		}
		equal(t, parse[string](must(h.QueryJSON(request("native", v.Field, v.Input)))), v.Native)
		reply := must(h.SubmitJSON(request("echo", v.Field, v.Input)))
		equal(t, parse[map[string]any](reply), map[string]any{v.Field: parse[any](string(v.JSON))})
		equal(t, typedtest.Events(h, echoed)[i].native(), v.Native)
	}
	for _, v := range vectors["invalid"] {
		wantInvalid(t, failure(h.SubmitJSON(request("echo", v.Field, v.Input))), v.Path)
	}
}

func TestInputThatTheStandardLibraryWouldAccept(t *testing.T) {
	h := typedtest.New(t, plugin)
	for field, inputs := range map[string][]string{
		"text": {`"\ud800"`, `"\udc00\ud800"`, `"\ud800\u0041"`, `"\ud800\\u"`},
		"time": {`"2026-01-02T3:04:05Z"`, `"2026-01-02T03:04:05,1Z"`, `"2026-01-02T03:04:05+24:00"`},
	} {
		for _, input := range inputs {
			wantInvalid(t, failure(h.SubmitJSON(request("echo", field, []byte(input)))), field)
		}
	}
}

// FuzzEcho compares the SDK's parser with encoding/json, and checks that no request traps.
func FuzzEcho(f *testing.F) {
	for _, seed := range []string{`"text" : "a\/\b\ud83c\udfad"`, `"list":[1 ,"2"],"map":{"":1e2}`, `"time":"0001-01-01t00:00:00z"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, members string) {
		request := `{"args":{` + members + `},"method":"echo"}`
		reply, err := typedtest.New(t, plugin).SubmitJSON(request)
		equal(t, errors.As(err, new(*typedtest.Trap)), false)
		if sent := (struct{ Args map[string]any }{}); err == nil && json.Unmarshal([]byte(request), &sent) == nil {
			equal(t, parse[map[string]any](reply)["text"], sent.Args["text"])
		}
	})
}

type tree struct {
	Children []tree      `json:"children"`
	Parent   *tree       `json:"parent" description:"Absent at the root."`
	Small    uint8       `json:"small,omitzero"`
	Address  *netip.Addr `json:"address"`
	Ignored  func()      `json:"-"`
}

func TestGoTypes(t *testing.T) {
	p := typed.NewPlugin()
	typed.NewQuery(p, "echo", "", func(_ *typed.QueryContext, args tree) (tree, error) { return args, nil })
	h := typedtest.New(t, p)
	echo := func(children string) (string, error) {
		return h.QueryJSON(request("echo", "children", []byte(children)))
	}
	children := `[{"children":[],"small":255,"address":"::1"}]`
	equal(t, must(echo(children)), `{"children":`+children+`}`)
	wantInvalid(t, failure(echo(`[{"children":[],"small":256}]`)), "children[0].small")
	wantInvalid(t, failure(echo(`[{"children":[],"address":"x"}]`)), "children[0].address")
	equal(t, parse[map[string]any](must(h.QueryJSON(`{"method":"$describe"}`)))["$defs"], parse[any](`{"Tree": {
		"type": "object", "required": ["children"], "properties": {
			"children": {"type": "array", "items": {"$ref": "#/$defs/Tree"}},
			"parent": {"$ref": "#/$defs/Tree", "description": "Absent at the root."},
			"small": {"type": "integer", "minimum": 0, "maximum": 255},
			"address": {"type": "string"}}}}`))
}

func returning[R any](t *testing.T, result R, err error) (string, error) {
	p := typed.NewPlugin()
	typed.NewQuery(p, "get", "", func(*typed.QueryContext, typed.None) (R, error) { return result, err })
	return typedtest.New(t, p).QueryJSON(`{"method":"get"}`)
}

func TestResults(t *testing.T) {
	numbers := map[string]int{}
	for i := range 50 {
		numbers[fmt.Sprint(i)] = i
	}
	equal(t, must(returning(t, numbers, nil)), string(must(json.Marshal(numbers))))
	equal(t, must(returning(t, [][]typed.Decimal{nil, {""}}, nil)), `[[],["0"]]`)

	cycle := new(tree)
	cycle.Parent = cycle
	for want, err := range map[string]error{
		"nested":  failure(returning(t, cycle, nil)),
		"integer": failure(returning(t, 1<<53, nil)),
		"finite":  failure(returning(t, math.NaN(), nil)),
		"Unicode": failure(returning(t, "\xff", nil)),
		"one of":  failure(returning(t, color("blue"), nil)),
		"9999":    failure(returning(t, time.Time{}.Add(-1), nil)),
		"untyped": failure(returning(t, 0, quorate.Reject("untyped"))),
	} {
		mentions(t, err, "trapped", want)
	}
	wrapped := failure(returning(t, 0, fmt.Errorf("seat A1: %w", errRefused)))
	equal(t, errors.Is(wrapped, errRefused), true)
	mentions(t, wrapped, "seat A1: ")
}

func commandWith[A any](p *typed.Plugin) {
	typed.NewCommand(p, "m", "", func(*typed.Context, A) (int, error) { return 0, nil })
}

func TestDefinitionMistakes(t *testing.T) {
	type optionalRoute struct {
		Route *string `quorate:"routingKey"`
	}
	type misspelled struct {
		Route string `quorate:"route"`
	}
	for want, define := range map[string]func(*typed.Plugin){
		"must be a struct":     commandWith[string],
		".X: unsupported type": commandWith[struct{ X map[int]int }],
		".x: an unexported":    commandWith[struct{ x int }],
		"MarshalJSON":          commandWith[struct{ X json.RawMessage }],
		"required string":      commandWith[optionalRoute],
		`option "route"`:       commandWith[misspelled],
		"must match":           func(p *typed.Plugin) { typed.NewEvent[int](p, "a-b", "") },
		"reserves":             func(p *typed.Plugin) { typed.NewDataRejection[int](p, "UNKNOWN_METHOD", "") },
		"key type":             func(p *typed.Plugin) { typed.NewTable[time.Time, int](p, "t") },
		"twice": func(p *typed.Plugin) {
			commandWith[typed.None](p)
			typed.NewScheduled(p, "m", "", func(*typed.Context, typed.None) error { return nil })
		},
	} {
		p := typed.NewPlugin()
		define(p)
		mentions(t, typedtest.New(t, typed.NewPlugin()).Upgrade(p), "invalid definition", want)
	}
}
