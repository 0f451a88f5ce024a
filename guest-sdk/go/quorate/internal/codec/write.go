package codec

// The direct writer appends a Go value's JSON text without building a JSON value first. It hands each part that it does
// not know, or finds invalid, to [Type.encode]. For example, it writes all of
//
//	{"id":7,"address":"::1","tags":["a"]}
//
// itself, except for the address, which has a MarshalText method. No part is encoded twice, so such a method runs once.

import (
	"reflect"
	"slices"
	"strconv"
	"time"
)

const (
	// initialBytes fits a typical row.
	initialBytes     = 256
	maxReservedBytes = 128 << 10
)

// Marshal is like [Type.Encode], but returns JSON text.
func Marshal[T any](value T, role, name string) []byte {
	out, err := For[T]().write(make([]byte, 0, initialBytes), reflect.ValueOf(&value).Elem(), 0)
	if err != nil {
		err.fail(role, name)
	}
	return out
}

// write requires an addressable value.
func (t *Type) write(out []byte, from reflect.Value, depth int) ([]byte, *Error) {
	switch {
	case t.kind == scalarKind:
		if out, ok := t.scalar.write(out, from); ok {
			return out, nil
		}
	case t.kind == pointerKind && !from.IsNil():
		return t.item.write(out, from.Elem(), depth)
	case depth == maxDepth:
	case t.kind == recordKind && !t.hasOddName:
		return t.writeRecord(out, from, depth+1)
	case t.kind == listKind:
		return t.writeList(out, from, depth+1)
	}
	encoded, err := t.encode(from, depth)
	return Append(out, encoded), err
}

func (t *Type) writeRecord(out []byte, from reflect.Value, depth int) (_ []byte, err *Error) {
	out = append(out, '{')
	start := len(out)
	for i := range t.fields {
		f := &t.fields[i]
		value := f.of(from)
		if (f.optional || f.omitEmpty) && f.omits(value) {
			continue
		}
		if len(out) > start {
			out = append(out, ',')
		}
		if out, err = f.write(append(out, f.label...), value, depth); err != nil {
			return nil, err.In(f.name)
		}
	}
	return append(out, '}'), nil
}

func (t *Type) writeList(out []byte, from reflect.Value, depth int) (_ []byte, err *Error) {
	out = append(out, '[')
	start, length := len(out), from.Len()
	for i := range length {
		if i == 1 {
			// The first item suggests the size of the rest. Growing in steps would leave several times as much garbage.
			// One that is larger than a typical row may be an exception.
			itemBytes := min(len(out)-start+1, initialBytes)
			out = slices.Grow(out, min(itemBytes*(length-1)*9/8, maxReservedBytes))
		}
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = t.item.write(out, from.Index(i), depth); err != nil {
			return nil, err.at(i)
		}
	}
	return append(out, ']'), nil
}

func (s *scalar) write(out []byte, from reflect.Value) (_ []byte, ok bool) {
	switch s.form {
	case integerForm:
		if s.lowest == 0 {
			number := from.Uint()
			return strconv.AppendUint(out, number, 10), number <= MaxInteger
		}
		number := from.Int()
		return strconv.AppendInt(out, number, 10), s.lowest <= number && number <= s.highest
	case integer64Form:
		if s.lowest == 0 {
			return append(strconv.AppendUint(append(out, '"'), from.Uint(), 10), '"'), true
		}
		return append(strconv.AppendInt(append(out, '"'), from.Int(), 10), '"'), true
	case textForm, enumForm:
		text := from.String()
		if plainLength(text) < len(text) {
			return appendText(out, text), s.allows(text)
		}
		return append(append(append(out, '"'), text...), '"'), s.form == textForm || s.allows(text)
	case booleanForm:
		return strconv.AppendBool(out, from.Bool()), true
	case timeForm:
		return appendTime(out, *from.Addr().Interface().(*time.Time))
	}
	return nil, false
}
