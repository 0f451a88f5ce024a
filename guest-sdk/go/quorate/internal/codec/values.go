package codec

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// An Error locates a value that does not fit its type.
type Error struct {
	Problem string
	path    string
}

// Path returns a path such as "seats[2].row", or "" for the whole value.
func (e *Error) Path() string { return strings.TrimPrefix(e.path, ".") }

func (e *Error) Error() string {
	if e.path == "" {
		return e.Problem
	}
	return e.Path() + ": " + e.Problem
}

func (e *Error) fail(role, name string) { panic(fmt.Sprintf("cannot encode %s %s: %v", role, name, e)) }

func expected(what string) *Error { return &Error{Problem: "expected " + what} }

func (t *Type) invalidScalar() *Error {
	_, what := t.describeScalar()
	return expected(what)
}

// In prepends a field to the path. It shortens the name, which a client may have chosen.
func (e *Error) In(name string) *Error {
	return &Error{e.Problem, fmt.Sprintf(".%.256s%s", name, e.path)}
}
func (e *Error) at(index int) *Error {
	return &Error{e.Problem, "[" + strconv.Itoa(index) + "]" + e.path}
}

// Decode stores a JSON value in the zero value that pointer points to. Unknown fields are errors if strict is set.
func (t *Type) Decode(from, pointer any, strict bool) *Error {
	return t.decode(from, reflect.ValueOf(pointer).Elem(), strict)
}

func (t *Type) decode(from any, to reflect.Value, strict bool) *Error {
	list, isList := from.([]any)
	object, isObject := from.(Object)
	switch {
	case t.kind == scalarKind:
		if !t.scalar.decode(from, to) {
			return t.invalidScalar()
		}
	case t.kind == pointerKind:
		if from != nil {
			to.Set(reflect.New(t.item.source))
			return t.item.decode(from, to.Elem(), strict)
		}
	case t.kind == listKind:
		if !isList {
			return expected("an array")
		}
		to.Set(reflect.MakeSlice(t.source, len(list), len(list)))
		for i, item := range list {
			if err := t.item.decode(item, to.Index(i), strict); err != nil {
				return err.at(i)
			}
		}
	case t.kind == tupleKind:
		if !isList || len(list) != len(t.fields) {
			return expected(fmt.Sprintf("an array of %d items", len(t.fields)))
		}
		for i, f := range t.fields {
			if err := f.decode(list[i], to.FieldByIndex(f.index), strict); err != nil {
				return err.at(i)
			}
		}
	case t.kind == anyKind:
		to.SetBytes(Append(nil, from))
	case !isObject:
		return expected("an object")
	case t.kind == mapKind:
		return t.decodeMap(object, to, strict)
	default:
		return t.decodeRecord(object, to, strict)
	}
	return nil
}

func (t *Type) decodeMap(from Object, to reflect.Value, strict bool) *Error {
	to.Set(reflect.MakeMap(t.source))
	for _, m := range from {
		key, item := reflect.New(t.key.source).Elem(), reflect.New(t.item.source).Elem()
		if err := cmp.Or(t.key.decode(m.name, key, strict), t.item.decode(m.value, item, strict)); err != nil {
			return err.In(m.name)
		}
		to.SetMapIndex(key, item)
	}
	return nil
}

func (t *Type) decodeRecord(from Object, to reflect.Value, strict bool) *Error {
	for _, m := range from {
		if strict && !t.hasField(m.name) {
			return (&Error{Problem: "unknown field"}).In(m.name)
		}
	}
	for _, f := range t.fields {
		value := from.Get(f.name)
		if value == nil && f.optional {
			continue
		}
		if err := f.decode(value, to.FieldByIndex(f.index), strict); err != nil {
			if value == nil {
				err.Problem = "missing; " + err.Problem
			}
			return err.In(f.name)
		}
	}
	return nil
}

// Encode converts a value to a JSON value. If it has no JSON form, Encode panics with a message that names it by
// role and name, as in "the result of" and "hold".
func (t *Type) Encode(value any, role, name string) any {
	encoded, err := t.encode(reflect.ValueOf(value), 0)
	if err != nil {
		err.fail(role, name)
	}
	return encoded
}

// Request returns the request for a method, and the arguments in it. It panics if they are no JSON object.
func Request[A any](method string, args A) ([]byte, Object) {
	// The request itself is one level of nesting.
	encoded, err := For[A]().encode(reflect.ValueOf(args), 1)
	object, isObject := encoded.(Object)
	if err == nil && !isObject && encoded != nil {
		err = expected("an object")
	}
	if err != nil {
		panic(fmt.Sprintf("cannot encode the arguments of %s: %v", method, err))
	}
	return Append(nil, Object{{"method", method}, {"args", object}}), object
}

func (t *Type) encode(from reflect.Value, depth int) (_ any, err *Error) {
	switch {
	case t.kind == scalarKind:
		if encoded, ok := t.scalar.encode(from); ok {
			return encoded, nil
		}
		return nil, t.invalidScalar()
	case t.kind == pointerKind && from.IsNil():
		return nil, nil
	case t.kind == pointerKind:
		return t.item.encode(from.Elem(), depth)
	case t.kind == anyKind:
		return encodeAny(from.Bytes(), depth)
	case depth == maxDepth:
		return nil, &Error{Problem: tooDeep}
	case t.kind == listKind:
		list := make([]any, from.Len())
		for i := range list {
			if list[i], err = t.item.encode(from.Index(i), depth+1); err != nil {
				return nil, err.at(i)
			}
		}
		return list, nil
	case t.kind == tupleKind:
		list := make([]any, len(t.fields))
		for i, f := range t.fields {
			if list[i], err = f.encode(from.FieldByIndex(f.index), depth+1); err != nil {
				return nil, err.at(i)
			}
		}
		return list, nil
	case t.kind == mapKind:
		return t.encodeMap(from, depth+1)
	}
	return t.encodeRecord(from, depth+1)
}

func encodeAny(text []byte, depth int) (any, *Error) {
	if len(text) == 0 {
		return nil, nil
	}
	if !isValid(text) {
		return nil, expected("valid JSON")
	}
	value, err := (&parser{string(text)}).value(depth)
	if err != nil {
		return nil, &Error{Problem: err.Error()}
	}
	return value, nil
}

// encodeMap sorts the keys, because Go's iteration order is random.
func (t *Type) encodeMap(from reflect.Value, depth int) (object Object, _ *Error) {
	keys := from.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	for _, key := range keys {
		name, keyErr := t.key.encode(key, depth)
		item, itemErr := t.item.encode(from.MapIndex(key), depth)
		if err := cmp.Or(keyErr, itemErr); err != nil {
			return nil, err.In(key.String())
		}
		object = object.With(name.(string), item)
	}
	return object, nil
}

func (t *Type) encodeRecord(from reflect.Value, depth int) (Object, *Error) {
	object := make(Object, 0, len(t.fields))
	for _, f := range t.fields {
		value := from.FieldByIndex(f.index)
		if f.omits(value) {
			continue
		}
		encoded, err := f.encode(value, depth)
		if err != nil {
			return nil, err.In(f.name)
		}
		object = object.With(f.name, encoded)
	}
	return object, nil
}
