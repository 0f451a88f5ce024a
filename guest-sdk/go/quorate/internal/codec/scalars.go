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

// A form is the JSON form of a scalar.
type form int

const (
	noForm form = iota // the type is not a scalar
	nullForm
	booleanForm
	integerForm
	integer64Form
	floatForm
	decimalForm
	textForm
	enumForm
	textualForm // has MarshalText and UnmarshalText
	bytesForm
	timeForm
)

// A scalar is a type without parts. It holds no messages or schemas, because every call analyzes its types anew.
type scalar struct {
	form form
	// lowest and highest bound an integer. lowest is 0 exactly if it is unsigned.
	lowest, highest int64
	values          []string // of an enum
}

type textual interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

// methodsOf returns a pointer to a zero value, or nil if that has no methods. Creating a pointer type that the program
// lacks, or searching a type for an interface, costs as much as reading several rows.
func methodsOf(source reflect.Type) any {
	if source.Kind() != reflect.Struct && source.PkgPath() == "" || reflect.PointerTo(source).NumMethod() == 0 {
		return nil
	}
	return reflect.New(source).Interface()
}

func scalarOf(source reflect.Type) scalar {
	switch source {
	case reflect.TypeFor[None]():
		return scalar{form: nullForm}
	case reflect.TypeFor[Decimal]():
		return scalar{form: decimalForm}
	case reflect.TypeFor[time.Time]():
		return scalar{form: timeForm}
	}
	switch value := methodsOf(source).(type) {
	case interface{ EnumValues() []string }:
		values := value.EnumValues()
		if source.Kind() != reflect.String || len(values) == 0 {
			panic(source.String() + ": an enum must be a string type with at least one value")
		}
		return scalar{form: enumForm, values: values}
	case textual:
		checkEmbedding(source)
		return scalar{form: textualForm}
	case json.Marshaler:
		return scalar{}
	}
	switch source.Kind() {
	case reflect.String:
		return scalar{form: textForm}
	case reflect.Bool:
		return scalar{form: booleanForm}
	case reflect.Int64:
		return scalar{form: integer64Form, lowest: math.MinInt64, highest: math.MaxInt64}
	case reflect.Uint64:
		// Only the direct reader uses the bounds, and it leaves larger numbers to decode64.
		return scalar{form: integer64Form, highest: math.MaxInt64}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32:
		highest := int64(math.MaxInt64) >> (64 - source.Bits())
		return scalar{form: integerForm, lowest: max(-highest-1, -MaxInteger), highest: min(highest, MaxInteger)}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uintptr:
		return scalar{form: integerForm, highest: int64(min(uint64(math.MaxUint64)>>(64-source.Bits()), MaxInteger))}
	case reflect.Float32, reflect.Float64:
		return scalar{form: floatForm}
	case reflect.Slice:
		if source.Elem().Kind() == reflect.Uint8 && source != reflect.TypeFor[JSON]() {
			return scalar{form: bytesForm}
		}
	}
	return scalar{}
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

// decode reports whether the JSON value is valid.
func (s *scalar) decode(from any, to reflect.Value) bool {
	switch s.form {
	case nullForm:
		return from == nil
	case booleanForm:
		flag, ok := from.(bool)
		to.SetBool(flag)
		return ok
	case integerForm:
		return decodeInteger(from, to)
	case integer64Form:
		return decode64(from, to)
	case floatForm:
		return decodeFloat(from, to)
	case textualForm:
		return decodeTextual(from, to)
	case bytesForm:
		return decodeBytes(from, to)
	case timeForm:
		return decodeTime(from, to)
	}
	text, ok := from.(string)
	to.SetString(text)
	return ok && s.allows(text)
}

// encode reports whether the Go value is valid.
func (s *scalar) encode(from reflect.Value) (any, bool) {
	switch s.form {
	case nullForm:
		return nil, true
	case booleanForm:
		return from.Bool(), true
	case integerForm:
		if from.CanUint() {
			return Raw(formatInteger(from)), from.Uint() <= MaxInteger
		}
		return Raw(formatInteger(from)), s.lowest <= from.Int() && from.Int() <= s.highest
	case integer64Form:
		return formatInteger(from), true
	case floatForm:
		return encodeFloat(from)
	case textualForm:
		return encodeTextual(from)
	case bytesForm:
		return base64.StdEncoding.EncodeToString(from.Bytes()), true
	case timeForm:
		return encodeTime(from)
	}
	if s.form == decimalForm && from.Len() == 0 {
		return "0", true
	}
	return from.String(), s.allows(from.String())
}

// allows checks a text, an enum or a decimal.
func (s *scalar) allows(text string) bool {
	switch s.form {
	case enumForm:
		return slices.Contains(s.values, text)
	case decimalForm:
		return isDecimal(text)
	}
	return utf8.ValidString(text)
}

func isDecimal(text string) bool {
	isDigits := func(text string) bool { return text != "" && strings.TrimLeft(text, digits) == "" }
	whole, fraction, hasPoint := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	return len(text) <= maxDecimalBytes && isDigits(whole) && (whole == "0" || whole[0] != '0') &&
		(!hasPoint || isDigits(fraction))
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
