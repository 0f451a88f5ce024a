package typed_test

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"

	quorate "quorate/client"
	"quorate/client/internal/generated/awkward"
	"quorate/client/internal/generated/probe"
	"quorate/client/typed"
)

func roundTrip[T any](t *testing.T, text string) {
	t.Helper()
	request := must(typed.EncodeRequest("m", must(typed.Unmarshal[T](text))))
	equal(t, parse[map[string]any](request)["args"], parse[any]([]byte(text)))
}

func parse[T any](text []byte) (value T) {
	err := json.Unmarshal(text, &value)
	return must(value, err)
}

func TestAwkwardNamesAndShapes(t *testing.T) {
	roundTrip[awkward.Fields](t, `{"class":"","type":"1","":"a","-":"b","a-b":"c","aB":"d","座席":"e","q\"\\\u0060,\n${x}":"f"}`)
	roundTrip[awkward.Shapes](t, `{"nullable":null,"any":[{"a":null}],"single":["1"],"empty":{},"blobs":{"a":["AA=="]},
		"nested":["a",["2026-01-02T03:04:05.000Z","newer"]]}`)
	roundTrip[awkward.Tree](t, `{"id":"1","children":[],"link":{"tree":{"id":"2","children":[]},"next":null}}`)
	equal(t, must(typed.Unmarshal[probe.Values](`{"newer":1,"list":null}`)), probe.Values{})
	equal(t, typed.Decimal("-19.90").Rat().String(), "-199/10")
}

func TestInvalidPayloadsNameTheField(t *testing.T) {
	for _, v := range vectors(t, "invalid") {
		// Clients ignore unknown fields and enum values, and leave canonical spelling to the plugin.
		if v.Input[0] != '"' && v.Field != "unknown" && !strings.HasSuffix(v.Path, "extra") {
			_, err := typed.Unmarshal[probe.Values](`{"` + v.Field + `":` + string(v.Input) + `}`)
			equal(t, strings.Contains(as[*typed.DecodeError](t, err).Message, "value."+v.Field), true)
		}
	}
}

func TestInvalidArgumentsAreNotSent(t *testing.T) {
	for field, args := range map[string]probe.Values{
		"text":    {Text: new("\xff")},
		"float":   {Float: new(math.NaN())},
		"integer": {Integer: new(1 << 53)},
		"decimal": {Decimal: new(typed.Decimal("1e3"))},
		"time":    {Time: new(time.Time{}.Add(-1))},
		"map":     {Map: map[string]int64{"\xff": 1}},
	} {
		_, err := probe.NewProbe(nil).Echo(t.Context(), args)
		equal(t, strings.Contains(as[*quorate.Error](t, err).Message, "args."+field), true)
	}
}

func TestNullIsDistinctFromAbsentAndEmpty(t *testing.T) {
	args := func(values any) string {
		return string(parse[map[string]json.RawMessage](must(typed.EncodeRequest("m", values)))["args"])
	}
	equal(t, args(probe.Values{
		Bytes: typed.Null[[]byte](), Color: typed.Null[*probe.Color](), List: typed.Null[[]int64](),
		Map: typed.Null[map[string]int64](), Text: typed.Null[*string](),
	}), `{"bytes":null,"color":null,"list":null,"map":null,"text":null}`)
	equal(t, args(probe.Values{Bytes: []byte{}, List: []int64{}, Map: map[string]int64{}, Text: new("")}),
		`{"bytes":"","list":[],"map":{},"text":""}`)
	equal(t, args([]*struct{}{typed.Null[*struct{}](), {}}), `[null,{}]`)
}
