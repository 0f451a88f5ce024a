// Package codec converts Go values to and from the JSON of typed plugins, and derives their JSON Schemas.
//
// The decoder of encoding/json does not fit: it accepts missing and miscapitalized fields, replaces invalid text,
// and reports no list indexes. A JSON value here is nil, bool, string, [Raw], []any or [Object].
//
// [Marshal] and [Unmarshal] skip that intermediate value where they can: see write.go and read.go. The general path, in
// values.go, defines the results and the errors of both.
package codec

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxDepth limits the nesting of arrays and objects.
const maxDepth = 64

const tooDeep = "more than 64 nested arrays and objects"

// Raw is JSON text. [Parse] returns numbers in this form.
type Raw string

// An Object is a JSON object that keeps its order.
type Object []member

type member struct {
	name  string
	value any
}

// With appends a member.
func (o Object) With(name string, value any) Object { return append(o, member{name, value}) }

// WithText appends a member unless its text is empty.
func (o Object) WithText(name, text string) Object {
	if text == "" {
		return o
	}
	return o.With(name, text)
}

// Get returns the last member with a name, or nil.
func (o Object) Get(name string) any {
	for i := len(o) - 1; i >= 0; i-- {
		if o[i].name == name {
			return o[i].value
		}
	}
	return nil
}

// HasOnly reports whether every member has one of the names.
func (o Object) HasOnly(names ...string) bool {
	return !slices.ContainsFunc(o, func(m member) bool { return !slices.Contains(names, m.name) })
}

// Parse reads a JSON value. An unpaired surrogate becomes invalid UTF-8, so that decoding can name its field.
func Parse(text []byte) (any, error) {
	if !isValid(text) {
		return nil, errors.New("invalid JSON")
	}
	return (&parser{string(text)}).value(0)
}

func isValid(text []byte) bool { return utf8.Valid(text) && json.Valid(text) }

// Members returns the JSON text of each member of an object, or nil if the text is no JSON object. Unlike [Parse], it
// does not recurse, and accepts the 10,000 levels of nesting that encoding/json does.
func Members(text []byte) map[string][]byte {
	p := &parser{string(text)}
	if !isValid(text) || p.peek() != '{' {
		return nil
	}
	members := map[string][]byte{}
	for p.take(1); p.peek() != '}'; {
		name := p.text()
		members[name] = []byte(p.skip())
	}
	return members
}

// A parser consumes JSON that is known to be valid.
type parser struct{ rest string }

func (p *parser) peek() byte {
	for p.rest[0] <= ' ' || p.rest[0] == ',' || p.rest[0] == ':' {
		p.rest = p.rest[1:]
	}
	return p.rest[0]
}

func (p *parser) take(length int) (taken string) {
	taken, p.rest = p.rest[:length], p.rest[length:]
	return taken
}

// skip consumes the value of an object's member, and returns its text.
func (p *parser) skip() string {
	p.peek()
	for i, depth, inText := 0, 0, false; ; i++ {
		switch c := p.rest[i]; {
		case c == '\\':
			i++
		case c == '"':
			inText = !inText
		case inText:
		case depth == 0 && (c == ',' || c == '}' || c <= ' '):
			return p.take(i)
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
	}
}

func (p *parser) value(depth int) (any, error) {
	switch p.peek() {
	case '"':
		return p.text(), nil
	case '[', '{':
		return p.container(depth + 1)
	}
	length := 0
	for length < len(p.rest) && strings.IndexByte(",]} \t\r\n", p.rest[length]) < 0 {
		length++
	}
	switch word := p.take(length); word {
	case "null":
		return nil, nil
	case "true", "false":
		return word == "true", nil
	default:
		return Raw(word), nil
	}
}

func (p *parser) container(depth int) (any, error) {
	if depth > maxDepth {
		return nil, errors.New(tooDeep)
	}
	var list []any
	var object Object
	isObject := p.take(1) == "{"
	for p.peek() != ']' && p.peek() != '}' {
		var name string
		if isObject {
			name = p.text()
		}
		switch value, err := p.value(depth); {
		case err != nil:
			return nil, err
		case isObject:
			object = object.With(name, value)
		default:
			list = append(list, value)
		}
	}
	if p.take(1) == "}" {
		return object, nil
	}
	return list, nil
}

func (p *parser) text() string {
	var unescaped []byte
	for p.take(1); ; {
		length := 0
		for p.rest[length] != '"' && p.rest[length] != '\\' {
			length++
		}
		plain := p.take(length)
		if p.take(1) == `"` {
			return string(unescaped) + plain
		}
		unescaped = p.escape(append(unescaped, plain...))
	}
}

// escape appends the character whose escape sequence follows the backslash just read.
func (p *parser) escape(out []byte) []byte {
	if i := strings.Index(`"\/bfnrt`, p.take(1)); i >= 0 {
		return append(out, "\"\\/\b\f\n\r\t"[i])
	}
	unit := func(digits string) rune {
		number, _ := strconv.ParseUint(digits, 16, 16)
		return rune(number)
	}
	first := unit(p.take(4))
	if !utf16.IsSurrogate(first) {
		return utf8.AppendRune(out, first)
	}
	if strings.HasPrefix(p.rest, `\u`) {
		if pair := utf16.DecodeRune(first, unit(p.take(6)[2:])); pair != utf8.RuneError {
			return utf8.AppendRune(out, pair)
		}
	}
	return append(out, 0xff)
}

// Append appends the text of a JSON value.
func Append(out []byte, value any) []byte {
	switch value := value.(type) {
	case bool:
		return strconv.AppendBool(out, value)
	case Raw:
		return append(out, value...)
	case string:
		return appendText(out, value)
	case []any:
		out = append(out, '[')
		for i, item := range value {
			if i > 0 {
				out = append(out, ',')
			}
			out = Append(out, item)
		}
		return append(out, ']')
	case Object:
		out = append(out, '{')
		for i, member := range value {
			if i > 0 {
				out = append(out, ',')
			}
			out = Append(append(appendText(out, member.name), ':'), member.value)
		}
		return append(out, '}')
	}
	return append(out, "null"...)
}

// plainLength returns the length of the longest prefix that is valid UTF-8 and needs no escapes in a JSON string.
func plainLength(text string) (length int) {
	for length < len(text) {
		if c := text[length]; c-' ' < utf8.RuneSelf-' ' && c != '"' && c != '\\' {
			length++
		} else if _, size := utf8.DecodeRuneInString(text[length:]); size > 1 {
			length += size
		} else {
			break
		}
	}
	return length
}

// appendText replaces invalid UTF-8, which error messages can contain.
func appendText(out []byte, text string) []byte {
	out = append(out, '"')
	for _, r := range text {
		if r >= ' ' && r != '"' && r != '\\' {
			out = utf8.AppendRune(out, r)
		} else if i := strings.IndexByte("\"\\\b\f\n\r\t", byte(r)); i >= 0 {
			out = append(out, '\\', `"\bfnrt`[i])
		} else {
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return append(out, '"')
}
