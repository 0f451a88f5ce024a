package codec

import (
	"encoding"
	"encoding/base64"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	// MaxInteger is the largest integer that every JSON reader represents exactly.
	MaxInteger      = 1<<53 - 1
	maxDecimalBytes = 100
	digits          = "0123456789"
)

// A Decimal is an exact decimal number.
type Decimal string

// A form tells the direct reader and writer how to handle a scalar.
type form int

const (
	otherForm form = iota // neither does
	integerForm
	quotedIntegerForm
	textForm
	booleanForm
	timeForm
	floatForm   // the reader calls decode with a number
	encodedForm // the reader calls decode with a string
)

// A scalar converts a type without parts. Both conversions report whether the value is valid.
type scalar struct {
	form     form
	expected string
	schema   Object
	decode   func(from any, to reflect.Value) bool
	encode   func(from reflect.Value) (any, bool)
	// lowest and highest bound an integer. lowest is 0 exactly if it is unsigned.
	lowest, highest int64
	values          []string // of an enum
}

type textual interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

func ofType(name string) Object { return Object{{"type", name}} }

// scalarOf returns nil if the type is not a scalar.
func scalarOf(source reflect.Type) *scalar {
	zero := reflect.New(source)
	switch value := zero.Interface().(type) {
	case *None:
		return &scalar{form: otherForm, expected: "null", schema: ofType("null"),
			decode: func(from any, _ reflect.Value) bool { return from == nil },
			encode: func(reflect.Value) (any, bool) { return nil, true }}
	case *Decimal:
		decimal := text(`a decimal string such as "19.90"`, ofType("string").With("format", "decimal"), isDecimal)
		decimal.form = encodedForm
		decimal.encode = func(from reflect.Value) (any, bool) {
			if from.Len() == 0 {
				return "0", true
			}
			return from.String(), isDecimal(from.String())
		}
		return decimal
	case *time.Time:
		return &scalar{form: timeForm, expected: "an RFC 3339 time in the years 0001 to 9999", schema: ofType("string").With("format", "date-time"),
			decode: decodeTime, encode: encodeTime}
	case interface{ EnumValues() []string }:
		return enum(source, value.EnumValues())
	case textual:
		checkEmbedding(source)
		return &scalar{expected: "a valid " + source.Name() + " as a string", schema: ofType("string"), decode: decodeTextual, encode: encodeTextual}
	case json.Marshaler:
		return nil
	}
	switch kind := source.Kind(); {
	case kind == reflect.String:
		return text("a string of valid Unicode", ofType("string"), utf8.ValidString)
	case kind == reflect.Bool:
		return &scalar{form: booleanForm, expected: "true or false", schema: ofType("boolean"), decode: func(from any, to reflect.Value) bool {
			flag, ok := from.(bool)
			to.SetBool(flag)
			return ok
		}, encode: func(from reflect.Value) (any, bool) { return from.Bool(), true }}
	case kind == reflect.Int64 || kind == reflect.Uint64:
		var lowest int64
		if kind == reflect.Int64 {
			lowest = math.MinInt64
		}
		return &scalar{form: quotedIntegerForm, lowest: lowest, highest: math.MaxInt64, expected: "a decimal string in the range of " + kind.String(), schema: ofType("string").With("format", kind.String()),
			decode: decode64, encode: func(from reflect.Value) (any, bool) { return formatInteger(from), true }}
	case zero.Elem().CanInt():
		highest := int64(math.MaxInt64) >> (64 - source.Bits())
		return integer(max(-highest-1, -MaxInteger), min(highest, MaxInteger))
	case zero.Elem().CanUint():
		return integer(0, int64(min(uint64(math.MaxUint64)>>(64-source.Bits()), MaxInteger)))
	case zero.Elem().CanFloat():
		return &scalar{form: floatForm, expected: "a finite number", schema: ofType("number"), decode: decodeFloat, encode: encodeFloat}
	case kind == reflect.Slice && source.Elem().Kind() == reflect.Uint8 && source != reflect.TypeFor[JSON]():
		return &scalar{form: encodedForm, expected: "standard base64 with padding", schema: ofType("string").With("contentEncoding", "base64"), decode: decodeBytes,
			encode: func(from reflect.Value) (any, bool) { return base64.StdEncoding.EncodeToString(from.Bytes()), true }}
	}
	return nil
}

// checkEmbedding refuses a struct that inherits its text form from a field that is not its whole value.
func checkEmbedding(source reflect.Type) {
	if source.Kind() != reflect.Struct {
		return
	}
	marshaler := reflect.TypeFor[encoding.TextMarshaler]()
	for i := range source.NumField() {
		f := source.Field(i)
		byValue := f.Anonymous && reflect.PointerTo(f.Type).Implements(marshaler)
		if byValue && source.NumField() == 1 {
			checkEmbedding(f.Type)
		} else if byValue || f.Anonymous && f.Type.Implements(marshaler) {
			panic(source.String() + "." + f.Name + ": an embedded MarshalText would encode the whole struct; " +
				"give the field a name")
		}
	}
}

func text(expected string, schema Object, valid func(string) bool) *scalar {
	return &scalar{form: textForm, expected: expected, schema: schema, decode: func(from any, to reflect.Value) bool {
		text, ok := from.(string)
		to.SetString(text)
		return ok && valid(text)
	}, encode: func(from reflect.Value) (any, bool) { return from.String(), valid(from.String()) }}
}

func enum(source reflect.Type, values []string) *scalar {
	if source.Kind() != reflect.String || len(values) == 0 {
		panic(source.String() + ": an enum must be a string type with at least one value")
	}
	var list []any
	for _, value := range values {
		list = append(list, value)
	}
	s := text("one of "+string(Append(nil, list)), ofType("string").With("enum", list),
		func(text string) bool { return slices.Contains(values, text) })
	s.values = values
	return s
}

func isDecimal(text string) bool {
	isDigits := func(text string) bool { return text != "" && strings.TrimLeft(text, digits) == "" }
	whole, fraction, hasPoint := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	return len(text) <= maxDecimalBytes && isDigits(whole) && (whole == "0" || whole[0] != '0') &&
		(!hasPoint || isDigits(fraction))
}

func integer(lowest, highest int64) *scalar {
	low, high, schema := strconv.FormatInt(lowest, 10), strconv.FormatInt(highest, 10), ofType("integer")
	if lowest > -MaxInteger {
		schema = schema.With("minimum", Raw(low))
	}
	if highest < MaxInteger {
		schema = schema.With("maximum", Raw(high))
	}
	return &scalar{form: integerForm, lowest: lowest, highest: highest, expected: "an integer from " + low + " to " + high, schema: schema, decode: decodeInteger, encode: func(from reflect.Value) (any, bool) {
		if from.CanUint() {
			return Raw(formatInteger(from)), from.Uint() <= MaxInteger
		}
		return Raw(formatInteger(from)), lowest <= from.Int() && from.Int() <= highest
	}}
}

func formatInteger(from reflect.Value) string {
	if from.CanUint() {
		return strconv.FormatUint(from.Uint(), 10)
	}
	return strconv.FormatInt(from.Int(), 10)
}

// SetInteger sets an integer of any type, and reports whether the number fits.
func SetInteger(to reflect.Value, number int64) bool {
	if to.CanUint() {
		to.SetUint(uint64(number))
		return number >= 0 && to.Uint() == uint64(number)
	}
	to.SetInt(number)
	return to.Int() == number
}

// decodeInteger accepts 1.0 and 1e3, as JSON Schema does.
func decodeInteger(from any, to reflect.Value) bool {
	raw, _ := from.(Raw)
	number, err := strconv.ParseFloat(string(raw), 64)
	return err == nil && number == math.Trunc(number) && math.Abs(number) <= MaxInteger && SetInteger(to, int64(number))
}

func decode64(from any, to reflect.Value) bool {
	text, ok := from.(string)
	if !ok {
		return decodeInteger(from, to)
	}
	// The final comparison catches parse errors as well as noncanonical forms.
	if to.CanUint() {
		number, _ := strconv.ParseUint(text, 10, 64)
		to.SetUint(number)
	} else {
		number, _ := strconv.ParseInt(text, 10, 64)
		to.SetInt(number)
	}
	return formatInteger(to) == text
}

func decodeFloat(from any, to reflect.Value) bool {
	raw, _ := from.(Raw)
	number, err := strconv.ParseFloat(string(raw), to.Type().Bits())
	to.SetFloat(number)
	return err == nil
}

func encodeFloat(from reflect.Value) (any, bool) {
	size, format := math.Abs(from.Float()), byte('g')
	if 1 <= size && size <= MaxInteger {
		format = 'f'
	}
	return Raw(strconv.FormatFloat(from.Float(), format, -1, from.Type().Bits())), size <= math.MaxFloat64
}

// ParseBase64 reads standard base64. Unlike encoding/base64, it refuses line breaks.
func ParseBase64(text string) ([]byte, bool) {
	bytes, err := base64.StdEncoding.DecodeString(text)
	return bytes, err == nil && base64.StdEncoding.EncodedLen(len(bytes)) == len(text)
}

func decodeBytes(from any, to reflect.Value) bool {
	text, isText := from.(string)
	bytes, ok := ParseBase64(text)
	to.SetBytes(bytes)
	return isText && ok
}

func decodeTime(from any, to reflect.Value) bool {
	text, _ := from.(string)
	text = strings.ToUpper(text)
	parsed, err := time.ParseInLocation(time.RFC3339, text, time.UTC)
	// Package time also accepts one-digit hours, a decimal comma, and offsets such as +24:60.
	if err != nil || text[len("2006-01-02T15")] != ':' || strings.Contains(text, ",") {
		return false
	}
	if offset := text[len(text)-len("07:00"):]; offset[4] != 'Z' && (offset[:2] > "23" || offset[3:] > "59") {
		return false
	}
	parsed = time.UnixMilli(parsed.UnixMilli()).UTC()
	to.Set(reflect.ValueOf(parsed))
	return ValidTime(parsed)
}

func encodeTime(from reflect.Value) (any, bool) {
	value := from.Interface().(time.Time)
	return value.UTC().Format(timeLayout), ValidTime(value)
}

// ValidTime reports whether a time has a JSON form.
func ValidTime(value time.Time) bool {
	year := value.UTC().Year()
	return 1 <= year && year <= 9999
}

func decodeTextual(from any, to reflect.Value) bool {
	text, ok := from.(string)
	return ok && utf8.ValidString(text) && to.Addr().Interface().(textual).UnmarshalText([]byte(text)) == nil
}

func encodeTextual(from reflect.Value) (any, bool) {
	// The method may have a pointer receiver, and the value may not be addressable.
	pointer := reflect.New(from.Type())
	pointer.Elem().Set(from)
	text, err := pointer.Interface().(textual).MarshalText()
	return string(text), err == nil && utf8.Valid(text)
}
