package typed

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"time"
	"unicode/utf8"
)

func expect(ok bool, path, what string) error {
	if ok {
		return nil
	}
	return fmt.Errorf("%.200s: expected %s", path, what)
}

// encode converts a value of a generated type to one that encoding/json writes in the typed plugin format.
func encode(from reflect.Value, path string, depth int) (any, error) {
	if isNull(from) {
		return nil, nil
	}
	switch value := from.Interface().(type) {
	case None:
		return nil, nil
	case bool, json.RawMessage:
		return value, nil
	case int:
		return value, expect(-maxInteger <= from.Int() && from.Int() <= maxInteger, path, "an integer within ±(2^53 - 1)")
	case int64, uint64:
		return fmt.Sprint(value), nil
	case float64:
		return value, expect(math.Abs(value) <= math.MaxFloat64, path, "a finite number")
	case Decimal:
		value = cmp.Or(value, "0")
		return value, expect(value.valid(), path, `a decimal such as "19.90"`)
	case []byte:
		return base64.StdEncoding.EncodeToString(value), nil
	case time.Time:
		year := value.UTC().Year()
		return value.UTC().Format("2006-01-02T15:04:05.000Z"), expect(1 <= year && year <= 9999, path, "a year from 1 to 9999")
	}
	switch {
	case from.Kind() == reflect.String:
		return from.String(), expect(utf8.ValidString(from.String()), path, "valid UTF-8")
	case from.Kind() == reflect.Pointer && from.IsNil():
		return nil, nil
	case from.Kind() == reflect.Pointer:
		return encode(from.Elem(), path, depth)
	case depth == maxDepth:
		return nil, expect(false, path, "less nesting")
	}
	return encodeContainer(from, path, depth+1)
}

func encodeContainer(from reflect.Value, path string, depth int) (_ any, err error) {
	if items, ok := items(from); ok {
		list := make([]any, len(items))
		for i := 0; i < len(items) && err == nil; i++ {
			list[i], err = encode(items[i], fmt.Sprintf("%s[%d]", path, i), depth)
		}
		return list, err
	}
	object := map[string]any{}
	add := func(name string, value reflect.Value) {
		if err = cmp.Or(err, expect(utf8.ValidString(name), path, "keys of valid UTF-8")); err == nil {
			object[name], err = encode(value, path+"."+name, depth)
		}
	}
	if from.Kind() == reflect.Map {
		for key, value := range from.Seq2() {
			add(key.String(), value)
		}
		return object, err
	}
	for field, value := range from.Fields() {
		if name, optional := jsonName(field); !optional || !value.IsZero() {
			add(name, value)
		}
	}
	return object, err
}
