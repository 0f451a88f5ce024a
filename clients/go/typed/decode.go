package typed

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"
)

// unmarshal decodes a payload, and ignores unknown fields. It fails with a [*DecodeError] about what.
func unmarshal[T any](payload []byte, what string) (value T, err error) {
	var parsed any
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	if decoder.Decode(&parsed) != nil || len(bytes.TrimSpace(payload[decoder.InputOffset():])) > 0 {
		err = errors.New("invalid JSON")
	} else if err = decode(parsed, reflect.ValueOf(&value).Elem(), "value", 0); err == nil {
		return value, nil
	}
	return *new(T), &DecodeError{fmt.Sprintf("cannot decode %s: %v", what, err), payload}
}

func decode(from any, to reflect.Value, path string, depth int) (err error) {
	text, ok := from.(string)
	number, _ := from.(json.Number)
	switch target := to.Addr().Interface().(type) {
	case *None:
		return nil // a newer plugin may have added a result
	case *json.RawMessage:
		*target, err = json.Marshal(from)
		return err
	case *bool:
		*target, ok = from.(bool)
		return expect(ok, path, "true or false")
	case *int:
		value, err := number.Float64()
		*target = int(value)
		return expect(err == nil && float64(*target) == value && math.Abs(value) <= maxInteger, path, "an integer")
	case *float64:
		*target, err = number.Float64()
		return expect(err == nil, path, "a finite number")
	case *int64:
		*target, err = strconv.ParseInt(text, 10, 64)
		return expect(err == nil, path, "an int64 as a string")
	case *uint64:
		*target, err = strconv.ParseUint(text, 10, 64)
		return expect(err == nil, path, "a uint64 as a string")
	case *Decimal:
		*target = Decimal(text)
		return expect(target.valid(), path, "a decimal as a string")
	case *[]byte:
		*target, err = base64.StdEncoding.DecodeString(text)
		return expect(ok && err == nil, path, "base64")
	case *time.Time:
		*target, err = time.Parse(time.RFC3339, text)
		*target = target.UTC().Truncate(time.Millisecond)
		return expect(err == nil, path, "an RFC 3339 time")
	}
	switch {
	case to.Kind() == reflect.String:
		to.SetString(text)
		return expect(ok, path, "a string")
	case to.Kind() == reflect.Pointer && from == nil:
		return nil
	case to.Kind() == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		return decode(from, to.Elem(), path, depth)
	case depth == maxDepth:
		return expect(false, path, "less nesting")
	}
	return decodeContainer(from, to, path, depth+1)
}

func decodeContainer(from any, to reflect.Value, path string, depth int) error {
	list, isList := from.([]any)
	if to.Kind() == reflect.Slice {
		to.Set(reflect.MakeSlice(to.Type(), len(list), len(list)))
	}
	if items, ok := items(to); ok {
		err := cmp.Or(expect(isList, path, "an array"), expect(len(list) == len(items), path, "one item per tuple field"))
		for i := 0; i < len(items) && err == nil; i++ {
			err = decode(list[i], items[i], fmt.Sprintf("%s[%d]", path, i), depth)
		}
		return err
	}
	object, isObject := from.(map[string]any)
	if !isObject {
		return expect(false, path, "an object")
	}
	if to.Kind() == reflect.Map {
		to.Set(reflect.MakeMap(to.Type()))
		for key, member := range object {
			value := reflect.New(to.Type().Elem()).Elem()
			if err := decode(member, value, fmt.Sprintf("%s[%.64q]", path, key), depth); err != nil {
				return err
			}
			to.SetMapIndex(reflect.ValueOf(key), value)
		}
		return nil
	}
	for field, value := range to.Fields() {
		if name, optional := jsonName(field); !optional || object[name] != nil {
			if err := decode(object[name], value, path+"."+name, depth); err != nil {
				return err
			}
		}
	}
	return nil
}
