package typed

import (
	"cmp"
	"math/big"
	"reflect"
	"regexp"
	"strings"
)

const (
	maxInteger      = 1<<53 - 1
	maxDecimalBytes = 100
	// maxDepth limits nesting, and so stops cyclic arguments.
	maxDepth = 256
)

// None is the type of an absent result or payload.
type None struct{}

// Tuple, embedded as the first field, encodes a struct as an array.
type Tuple struct{}

// A Decimal is an exact number such as "-19.90", of at most 100 characters and without an exponent. The zero
// value means 0.
type Decimal string

var decimalPattern = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?$`)

func (d Decimal) valid() bool {
	return len(d) <= maxDecimalBytes && decimalPattern.MatchString(string(d))
}

// Rat returns the number for arithmetic, or nil if d is malformed. [big.Rat.FloatString] converts it back.
func (d Decimal) Rat() (number *big.Rat) {
	if d = cmp.Or(d, "0"); d.valid() {
		number, _ = new(big.Rat).SetString(string(d))
	}
	return number
}

// jsonName returns a field's key. The quorate tag holds keys that a json tag cannot express.
func jsonName(field reflect.StructField) (name string, optional bool) {
	name, optional = strings.CutSuffix(field.Tag.Get("json"), ",omitzero")
	return cmp.Or(name, field.Tag.Get("quorate")), optional
}

// items returns the elements of a slice or tuple, and false for any other value.
func items(value reflect.Value) (list []reflect.Value, ok bool) {
	switch {
	case value.Kind() == reflect.Slice:
		for i := range value.Len() {
			list = append(list, value.Index(i))
		}
	case value.Kind() == reflect.Struct && value.NumField() > 0 && value.Field(0).Type() == reflect.TypeFor[Tuple]():
		for i := 1; i < value.NumField(); i++ {
			list = append(list, value.Field(i))
		}
	default:
		return nil, false
	}
	return list, true
}
