package codec

// The direct reader fills a Go value from JSON text without building a JSON value first. It accepts what the SDKs write:
// no white space, and each field once, in any order. For a record with the integer "id":
//
//	{"id":7}            is read directly
//	{"id":7,"old":1}    too, unless unknown fields are errors
//	{"id":7.0}          is left to [Parse] and [Type.Decode], which accept it
//	{"id":"7"}          is left to them too, and they name the error
//
// When it gives up, the caller starts again with a zero value. The reader therefore never calls UnmarshalText, which
// would then run twice, or on part of an invalid text.

import (
	"reflect"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	// maxReadFields is the number of bits with which the reader tracks a record's fields.
	maxReadFields = 64
	// maxReadDigits cannot overflow an int64.
	maxReadDigits = 18
)

// Unmarshal is like [Type.Unmarshal], but returns the value.
func Unmarshal[T any](text []byte) (value T, err error) {
	err = For[T]().Unmarshal(text, &value)
	return value, err
}

// Unmarshal stores JSON text in the zero value that pointer points to. It ignores unknown fields.
func (t *Type) Unmarshal(text []byte, pointer any) error {
	to := reflect.ValueOf(pointer).Elem()
	if r := (reader{text: string(text)}); r.all(t, to, 0) {
		return nil
	}
	to.SetZero()
	parsed, err := Parse(text)
	if err != nil {
		return err
	}
	if err := t.decode(parsed, to, false); err != nil {
		return err
	}
	return nil
}

// SplitRequest cuts a request of the form {"method":NAME,"args":ARGS}. It is valid if [Type.ReadArguments] accepts args.
func SplitRequest(request []byte) (method, args string, ok bool) {
	r := reader{text: string(request)}
	if !r.takeAll(`{"method":`) {
		return "", "", false
	}
	if method, ok = r.string(); !ok || !r.takeAll(`,"args":`) {
		return "", "", false
	}
	args, ok = strings.CutSuffix(r.text[r.at:], "}")
	return method, args, ok
}

// ReadArguments is like a strict [Type.Decode], but may refuse valid text, and then leaves the value partly set.
func (t *Type) ReadArguments(text string, pointer any) bool {
	r := reader{text: text, strict: true}
	// The request itself is one level of nesting.
	return r.all(t, reflect.ValueOf(pointer).Elem(), 1)
}

// isReadable reports whether the reader knows a type and its parts, as far as they are analyzed. It would otherwise
// give up in the middle of every row.
func (t *Type) isReadable() bool {
	switch t.kind {
	case scalarKind:
		return t.scalar.form != textualForm && t.scalar.form != nullForm
	case pointerKind, listKind:
		return !t.item.isUnreadable
	case mapKind:
		return !t.key.isUnreadable && !t.item.isUnreadable
	case recordKind:
		for i := range t.fields {
			if t.fields[i].isUnreadable {
				return false
			}
		}
		return !t.hasOddName && len(t.fields) <= maxReadFields
	}
	return false
}

// A reader's methods report whether they accepted the text. The caller checks what follows, such as the rest of 7.0.
type reader struct {
	text   string
	at     int
	strict bool // refuses unknown fields
}

func (r *reader) all(t *Type, to reflect.Value, depth int) bool {
	return r.value(t, to, depth) && r.at == len(r.text)
}

func (r *reader) take(c byte) bool {
	if r.at < len(r.text) && r.text[r.at] == c {
		r.at++
		return true
	}
	return false
}

func (r *reader) takeAll(text string) bool {
	if strings.HasPrefix(r.text[r.at:], text) {
		r.at += len(text)
		return true
	}
	return false
}

// takeNull looks at one byte first, because comparing strings is a call.
func (r *reader) takeNull() bool {
	return r.at < len(r.text) && r.text[r.at] == 'n' && r.takeAll("null")
}

func (r *reader) value(t *Type, to reflect.Value, depth int) bool {
	switch {
	case t.kind == scalarKind:
		return r.scalar(&t.scalar, to)
	case t.kind == pointerKind:
		if r.takeNull() {
			return true
		}
		to.Set(reflect.New(t.item.source))
		return r.value(t.item, to.Elem(), depth)
	case depth == maxDepth:
		return false
	case t.kind == recordKind:
		return !t.isUnreadable && r.take('{') && r.record(t, to, depth+1)
	case t.kind == listKind:
		return r.take('[') && r.list(t, to, depth+1)
	case t.kind == mapKind:
		return r.take('{') && r.entries(t, to, depth+1)
	}
	return false
}

func (r *reader) record(t *Type, to reflect.Value, depth int) bool {
	var seen uint64
	for i, start := 0, r.at; ; i++ {
		isFirst := r.at == start
		if r.take('}') {
			break
		}
		if !isFirst && !r.take(',') {
			return false
		}
		// The search starts after the previous field, so fields in their declared order match at once.
		tries := len(t.fields)
		for ; tries > 0; i, tries = i+1, tries-1 {
			if i %= len(t.fields); seen&(1<<i) == 0 && r.takeAll(t.fields[i].label) {
				break
			}
		}
		if tries == 0 {
			if r.strict || !r.skipUnknown(t) {
				return false
			}
			i--
			continue
		}
		seen |= 1 << i
		if f := &t.fields[i]; !(f.optional && r.takeNull()) && !r.value(f.Type, f.of(to), depth) {
			return false
		}
	}
	return t.required&^seen == 0
}

// skipUnknown skips a scalar member that is no field of a record, such as one that an earlier version stored.
func (r *reader) skipUnknown(t *Type) bool {
	if name, ok := r.string(); !ok || t.hasField(name) || !r.take(':') {
		return false
	}
	var ok bool
	if strings.HasPrefix(r.text[r.at:], `"`) {
		_, ok = r.string()
	} else {
		_, ok = r.word()
	}
	return ok
}

func (r *reader) list(t *Type, to reflect.Value, depth int) bool {
	length := 0
	for ; !r.take(']'); length++ {
		if length > 0 && !r.take(',') {
			return false
		}
		to.Grow(1)
		to.SetLen(length + 1)
		if !r.value(t.item, to.Index(length), depth) {
			return false
		}
	}
	if length == 0 {
		to.Set(reflect.MakeSlice(t.source, 0, 0))
	}
	// With spare capacity, two appends to the list would overwrite each other.
	to.SetCap(length)
	return true
}

func (r *reader) entries(t *Type, to reflect.Value, depth int) bool {
	to.Set(reflect.MakeMap(t.source))
	for isFirst := true; !r.take('}'); isFirst = false {
		key, item := reflect.New(t.key.source).Elem(), reflect.New(t.item.source).Elem()
		if !isFirst && !r.take(',') || !r.scalar(&t.key.scalar, key) || !r.take(':') || !r.value(t.item, item, depth) {
			return false
		}
		to.SetMapIndex(key, item)
	}
	return true
}

func (r *reader) scalar(s *scalar, to reflect.Value) bool {
	switch s.form {
	case integerForm:
		return r.integer(s, to)
	case textForm, enumForm, decimalForm:
		text, ok := r.string()
		to.SetString(text)
		return ok && (s.form == textForm || s.allows(text))
	case booleanForm:
		flag := r.takeAll("true")
		to.SetBool(flag)
		return flag || r.takeAll("false")
	case timeForm:
		end := r.at + len(`"`+timeLayout)
		if end > len(r.text) || !r.take('"') {
			return false
		}
		value, ok := parseTime(r.text[r.at:end])
		*to.Addr().Interface().(*time.Time), r.at = value, end
		return ok && r.take('"')
	case floatForm:
		word, ok := r.word()
		return ok && s.decode(Raw(word), to)
	case integer64Form:
		start := r.at
		if r.take('"') && r.integer(s, to) && r.take('"') {
			return true
		}
		r.at = start // it may only have too many digits
		fallthrough
	case bytesForm:
		text, ok := r.string()
		return ok && s.decode(text, to)
	}
	return false
}

// integer accepts only the canonical form.
func (r *reader) integer(s *scalar, to reflect.Value) bool {
	isNegative := r.take('-')
	rest, length, number := r.text[r.at:], 0, int64(0)
	for ; length < len(rest) && rest[length]-'0' <= 9; length++ {
		number = number*10 + int64(rest[length]-'0')
	}
	if length == 0 || length > maxReadDigits || rest[0] == '0' && (length > 1 || isNegative) {
		return false
	}
	if r.at += length; isNegative {
		number = -number
	}
	if s.lowest == 0 {
		to.SetUint(uint64(number))
	} else {
		to.SetInt(number)
	}
	return s.lowest <= number && number <= s.highest
}

// word returns the text of a valid scalar, such as 1.5 or null.
func (r *reader) word() (_ string, ok bool) {
	start := r.at
	for r.at < len(r.text) && r.text[r.at] != ',' && r.text[r.at] != ']' && r.text[r.at] != '}' {
		r.at++
	}
	return r.text[start:r.at], isValid([]byte(r.text[start:r.at]))
}

// string accepts only valid Unicode.
func (r *reader) string() (_ string, ok bool) {
	start := r.at
	if !r.take('"') {
		return "", false
	}
	if r.at += plainLength(r.text[r.at:]); r.take('"') {
		return r.text[start+1 : r.at-1], true
	}
	for ; r.at < len(r.text) && r.text[r.at] != '"'; r.at++ {
		if r.text[r.at] == '\\' {
			r.at++
		}
	}
	if !r.take('"') || !isValid([]byte(r.text[start:r.at])) {
		return "", false
	}
	text := (&parser{r.text[start:r.at]}).text()
	return text, utf8.ValidString(text)
}
