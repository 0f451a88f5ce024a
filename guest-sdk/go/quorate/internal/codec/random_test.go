package codec

// Generators of random types, values and damaged texts.

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

type color string

func (color) EnumValues() []string { return []string{"red", "dark-green", `"é"`} }

// A word records the calls of its methods in wordCalls.
type word string

var wordCalls []string

func (w word) MarshalText() ([]byte, error) { return []byte(w), w.record("marshal") }

func (w *word) UnmarshalText(text []byte) error {
	*w = word(text)
	return w.record("unmarshal")
}

func (w word) record(call string) error {
	if wordCalls = append(wordCalls, call+" "+string(w)); w == "red" {
		return errors.New("refused")
	}
	return nil
}

type (
	Stamp struct {
		Version uint16 `json:"version,omitzero"`
	}
	stamped struct {
		Stamp
		Name string
	}
	pair struct {
		Tuple
		Left  int
		Right *word
	}
	chain struct {
		Next  *chain  `json:"next"`
		Items []chain `json:"items,omitempty"`
	}
)

func typesOf(values ...any) (types []reflect.Type) {
	for _, value := range values {
		types = append(types, reflect.TypeOf(value))
	}
	return types
}

var (
	// The direct reader accepts whatever the writer makes of these.
	usualTypes = typesOf(0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), "",
		false, float32(0), 0.0, time.Time{}, time.Time{}, color(""), Decimal(""), []byte{}, stamped{}, chain{})
	unusualTypes = typesOf(word(""), word(""), JSON{}, None{}, pair{}, map[word]int{})
	usualNames   = []string{"a", "ab", "b", "id", "null", "é", "a:b", "a,b", "", "A"}
	unusualNames = []string{`a"`, `a\`, "\n", "\xff", `a":1,"b`}
)

type random struct {
	*rand.Rand
	// isUsual is cleared when a type gains a part that the direct reader refuses.
	isUsual bool
}

func newRandom(seed int) *random { return &random{rand.New(rand.NewPCG(uint64(seed), 0)), true} }

func pick[T any](r *random, choices ...T) T { return choices[r.IntN(len(choices))] }

func (r *random) oneIn(count int) bool { return r.IntN(count) == 0 }

// mostly picks from the first list, and sometimes from the second.
func mostly[T any](r *random, valid, invalid []T) T {
	if r.oneIn(15) {
		return pick(r, invalid...)
	}
	return pick(r, valid...)
}

func (r *random) source(depth int) reflect.Type {
	switch choice := r.IntN(20); {
	case choice == 0:
		r.isUsual = false
		return pick(r, unusualTypes...)
	case depth == 0 || choice > 8:
		return pick(r, usualTypes...)
	case choice <= 2:
		return reflect.PointerTo(r.source(depth - 1))
	case choice <= 4:
		return reflect.SliceOf(r.source(depth - 1))
	case choice == 5:
		return reflect.MapOf(pick(r, typesOf("", color(""))...), r.source(depth-1))
	}
	return r.record(depth - 1)
}

func (r *random) record(depth int) reflect.Type {
	var names []string
	for range r.IntN(6) {
		name := pick(r, usualNames...)
		if r.oneIn(40) {
			name, r.isUsual = pick(r, unusualNames...), false
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	var fields []reflect.StructField
	for i, name := range names {
		options := pick(r, "", "", "", ` json:",omitzero"`, ` json:",omitempty"`, ` quorate:"required"`)
		if r.oneIn(40) {
			// No reader accepts the row if this field is omitted.
			options, r.isUsual = ` json:",omitempty" quorate:"required"`, false
		}
		tag := reflect.StructTag("quorateName:" + strconv.Quote(name) + options)
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: r.source(depth), Tag: tag})
	}
	return reflect.StructOf(fields)
}

// value returns a value that is valid or nearly so.
func (r *random) value(source reflect.Type, depth int) reflect.Value {
	to := reflect.New(source).Elem()
	switch value := to.Addr().Interface().(type) {
	case *time.Time:
		*value = r.time()
	case *color:
		*value = mostly(r, []color{"red", "dark-green", `"é"`}, []color{"", "Red", "red\n"})
	case *Decimal:
		*value = mostly(r, []Decimal{"", "0", "-19.90"}, []Decimal{"01", "1e3", "1."})
	case *JSON:
		*value = JSON(mostly(r, []string{"", "null", ` [1.0, {"a": "\u0041"}]`}, []string{"{", "\"\xff\""}))
	default:
		r.fill(to, depth)
	}
	return to
}

func (r *random) time() time.Time {
	first, last := time.Time{}, time.Date(9999, 12, 31, 23, 59, 59, 999_999_999, time.UTC)
	between := time.Unix(first.Unix()+r.Int64N(last.Unix()-first.Unix()), r.Int64N(1e9))
	leapDay := time.Date(pick(r, 1900, 2000, 2024, 2026), 2, 29, 0, 0, 0, 0, time.UTC)
	value := mostly(r, []time.Time{first, last, leapDay, between, between, between}, []time.Time{first.Add(-1), last.Add(1)})
	return value.In(time.FixedZone("", pick(r, 0, 3600, -34200)))
}

func (r *random) fill(to reflect.Value, depth int) {
	switch source := to.Type(); {
	case source.Kind() == reflect.Struct:
		for i := range source.NumField() {
			to.Field(i).Set(r.value(source.Field(i).Type, depth))
		}
	case r.oneIn(6): // the zero value
	case to.CanInt() || to.CanUint():
		small := r.Int64N(MaxInteger) >> r.IntN(53)
		number := mostly(r, []int64{small, small, small, -small, MaxInteger},
			[]int64{MaxInteger + 1, -MaxInteger, -MaxInteger - 1, math.MaxInt64, math.MinInt64})
		SetInteger(to, number)
	case to.CanFloat():
		to.SetFloat(mostly(r, []float64{r.NormFloat64(), 3, 1e21, 1e-7, math.Copysign(0, -1)}, []float64{math.NaN(), 1e300}))
	case source.Kind() == reflect.Bool:
		to.SetBool(true)
	case source.Kind() == reflect.String:
		for range r.IntN(3) + 1 {
			to.SetString(to.String() + mostly(r, []string{"red", "a b", "é", "🎭", "\ufffd", `"`, `\`, "\x00", "\x1f", "\x7f", "null"},
				[]string{"\xff", "\x80", "\xc3", "\xed\xa0\x80"}))
		}
	case depth == 0:
	case source.Kind() == reflect.Pointer:
		to.Set(r.value(source.Elem(), depth-1).Addr())
	case source.Kind() == reflect.Slice:
		to.Set(reflect.MakeSlice(source, 0, 0))
		for range r.IntN(4) {
			to.Set(reflect.Append(to, r.value(source.Elem(), depth-1)))
		}
	case source.Kind() == reflect.Map:
		to.Set(reflect.MakeMap(source))
		for range r.IntN(3) {
			to.SetMapIndex(r.value(source.Key(), 0), r.value(source.Elem(), depth-1))
		}
	}
}

var (
	tokenPattern = regexp.MustCompile(`"(\\.|[^"\\])*"|[-+.\w]+`)
	tokens       = strings.Fields(`null true false nul 0 -0 00 01 - -1 1.0 1e2 .5 1. +1 0x1p2 Inf 1e999 127 128 -129 256 65536
		4294967296 9007199254740991 9007199254740992 -9007199254740992 18446744073709551617 "0" "-0" "01" "-1" "1
		"9223372036854775808" "-9223372036854775809" "18446744073709551617" "" "a" "b" "red" "\u0061" "\ud800" "\ud83c\udfad"
		"\x" "\u12" "\/" "QQ==" "QQ" "Q\nQ==" [] {} [null] [1,] {"a":1,} "0000-12-31T23:59:59.999Z" "2026-02-29T00:00:00.000Z"
		"2026-04-31T00:00:00.000Z" "2026-01-01T24:00:00.000Z" "2026-01-01T00:00:60.000Z" "2026-01-01T00:00:00+01:00"`)
)

// damage changes one token or byte of a text, or the members of its objects.
func (r *random) damage(text string) string {
	const alphabet = "0123456789-+.eE\"\\,:{}[] \n\x00\xffnTZz"
	at, other := r.IntN(len(text)), string(alphabet[r.IntN(len(alphabet)):][:1])
	switch spans := tokenPattern.FindAllStringIndex(text, -1); r.IntN(8) {
	case 0:
		return text[:at] + text[at+1:]
	case 1:
		at = r.IntN(len(text) + 1)
		return text[:at] + other + text[at:]
	case 2:
		return text[:at] + other + text[at+1:]
	case 3, 4, 5:
		if len(spans) > 0 {
			span := pick(r, spans...)
			return text[:span[0]] + pick(r, tokens...) + text[span[1]:]
		}
	case 6:
		if parsed, err := Parse([]byte(text)); err == nil {
			return string(Append(nil, r.rearrange(parsed, true)))
		}
	}
	return text[:at]
}

// rearrange shuffles the members of all objects. To damage them, it also drops some, or repeats them with another value.
func (r *random) rearrange(value any, damages bool) any {
	switch value := value.(type) {
	case []any:
		for i := range value {
			value[i] = r.rearrange(value[i], damages)
		}
	case Object:
		var changed Object
		for _, i := range r.Perm(len(value)) {
			if !damages || !r.oneIn(8) {
				changed = changed.With(value[i].name, r.rearrange(value[i].value, damages))
			}
			if damages && r.oneIn(8) {
				changed = changed.With(value[i].name, pick[any](r, nil, Object{}, []any{}, Raw("1")))
			}
		}
		return changed
	}
	return value
}
