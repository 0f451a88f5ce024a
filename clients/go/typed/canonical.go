package typed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
)

// canonical rewrites a request with the method first, and the arguments in the form of RFC 8785, which is the same
// in every language.
func canonical(request []byte) []byte {
	var parsed struct{ Method, Args any }
	decoder := json.NewDecoder(bytes.NewReader(request))
	decoder.UseNumber()
	if decoder.Decode(&parsed) != nil {
		return request
	}
	out := appendCanonical([]byte(`{"method":`), parsed.Method)
	return append(appendCanonical(append(out, `,"args":`...), parsed.Args), '}')
}

func appendCanonical(out []byte, value any) []byte {
	switch value := value.(type) {
	case map[string]any:
		out = append(out, '{')
		for i, key := range slices.SortedFunc(maps.Keys(value), compareUTF16) {
			if i > 0 {
				out = append(out, ',')
			}
			out = appendCanonical(append(appendString(out, key), ':'), value[key])
		}
		return append(out, '}')
	case []any:
		out = append(out, '[')
		for i, item := range value {
			if i > 0 {
				out = append(out, ',')
			}
			out = appendCanonical(out, item)
		}
		return append(out, ']')
	case string:
		return appendString(out, value)
	case json.Number:
		number, err := value.Float64()
		if number == 0 {
			return append(out, '0')
		}
		if err != nil || !strings.ContainsAny(value.String(), ".eE") {
			return append(out, value...)
		}
		text, _ := json.Marshal(number) // a finite number, which encoding/json writes as the RFC requires
		return append(out, text...)
	case bool:
		return fmt.Append(out, value)
	}
	return append(out, "null"...)
}

func compareUTF16(a, b string) int {
	return slices.Compare(utf16.Encode([]rune(a)), utf16.Encode([]rune(b)))
}

// appendString escapes only what JSON requires. encoding/json always escapes U+2028 and U+2029 too.
func appendString(out []byte, text string) []byte {
	out = append(out, '"')
	for _, b := range []byte(text) {
		if i := strings.IndexByte("\"\\\b\f\n\r\t", b); i >= 0 {
			out = append(out, '\\', `"\bfnrt`[i])
		} else if b < ' ' {
			out = fmt.Appendf(out, `\u%04x`, b)
		} else {
			out = append(out, b)
		}
	}
	return append(out, '"')
}
