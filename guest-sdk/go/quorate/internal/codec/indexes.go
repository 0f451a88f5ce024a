package codec

import (
	"reflect"
	"slices"
	"strconv"
	"unicode/utf8"
)

// An IndexType is the type of an indexed field. Its number is stored in the index's definition.
type IndexType byte

// The types of indexed fields.
const (
	NotIndexable IndexType = iota
	StringIndex
	IntegerIndex
	BooleanIndex
)

// Name returns the type's name in a plugin's description.
func (t IndexType) Name() string { return [...]string{"", "string", "integer", "boolean"}[t] }

// Source returns the Go type.
func (t *Type) Source() reflect.Type { return t.source }

// Field returns the type of a record's field by its JSON name, or nil. It follows pointers to both.
func (t *Type) Field(name string) *Type {
	fields := t.target().fields
	if i := slices.IndexFunc(fields, func(f field) bool { return f.name == name }); i >= 0 && t.target().kind == recordKind {
		return fields[i].target()
	}
	return nil
}

func (t *Type) target() *Type {
	if t.kind == pointerKind {
		return t.item
	}
	return t
}

// IndexType returns the type that an indexed field has.
func (t *Type) IndexType() IndexType {
	switch t.scalar.form {
	case integerForm, integer64Form:
		return IntegerIndex
	case booleanForm:
		return BooleanIndex
	case textForm, enumForm, textualForm, timeForm:
		return StringIndex
	}
	return NotIndexable
}

// Read returns the string, bool, int64 or uint64 in a JSON value, or the zero Value if it has another form.
func (t IndexType) Read(from any) reflect.Value {
	switch from := from.(type) {
	case bool:
		if t == BooleanIndex {
			return reflect.ValueOf(from)
		}
	case Raw:
		if number := reflect.ValueOf(new(int64)).Elem(); t == IntegerIndex && decodeInteger(from, number) {
			return number
		}
	case string:
		if t == StringIndex && utf8.ValidString(from) {
			return reflect.ValueOf(from)
		}
		if t == IntegerIndex {
			return readDecimalInteger(from)
		}
	}
	return reflect.Value{}
}

// readDecimalInteger compares with the canonical form, which also catches parse errors.
func readDecimalInteger(text string) reflect.Value {
	if number, _ := strconv.ParseInt(text, 10, 64); strconv.FormatInt(number, 10) == text {
		return reflect.ValueOf(number)
	}
	if number, _ := strconv.ParseUint(text, 10, 64); strconv.FormatUint(number, 10) == text {
		return reflect.ValueOf(number)
	}
	return reflect.Value{}
}
