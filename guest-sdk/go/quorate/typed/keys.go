package typed

import (
	"encoding/binary"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"unicode/utf8"

	"quorate/internal/abi"
	"quorate/internal/codec"
	"quorate/ranges"
	"quorate/store"
)

// The store layout, which all typed SDKs share. Keys are strings here, so that they can be joined without aliasing.
const (
	routesPrefix  = "\xfe\x01"
	duePrefix     = "\xfe\x02"
	slotsPrefix   = "\xfe\x03"
	dispatcherKey = "\xfe\x04"
	indexStateKey = "\xfe\x05"
	sweepKey      = "\xfe\x06"

	entryTag, rowTag, callTag = "\x00", "\x01", "\x02"
	violationTag              = "\xff"
	integerTag, textTag       = "\x01", "\x02"
	// Only the values of indexes can have these tags.
	largeIntegerTag, booleanTag = "\x03", "\x04"
	textEnd                     = "\x00\x01"
	// beyond sorts after every tag, so it ends the range of a prefix that is followed by one.
	beyond = "\xff"

	signBit          = 1 << 63
	maxStoreKeyBytes = 4 << 10
)

var rawStore store.Store

func checkText(text string) string {
	if !utf8.ValidString(text) {
		panic(fmt.Sprintf("the key or ID %.64q is not valid UTF-8", text))
	}
	return text
}

func escape(raw string) string { return string(appendEscaped(make([]byte, 0, 32), raw)) }

func appendEscaped(out []byte, raw string) []byte {
	for {
		end := strings.IndexByte(raw, 0) + 1
		if end == 0 {
			return append(append(out, raw...), textEnd...)
		}
		out, raw = append(append(out, raw[:end]...), 0xff), raw[end:]
	}
}

func unescape(escaped string) string { return strings.ReplaceAll(escaped, "\x00\xff", "\x00") }

func encodeFlag(flag bool) string {
	if flag {
		return "\x01"
	}
	return "\x00"
}

func encodeText(text string) string { return escape(checkText(text)) }

// encodeRoute encodes the position of a routing key.
func encodeRoute(route string) string {
	return escape(string(ranges.Position([]byte(checkText(route)))))
}

// routePrefix returns the common prefix of the store keys under a context's routing key.
func routePrefix(ctx Reader) string {
	route, last := ctx.RoutingKey(), ctx.lastRoute()
	if last.prefix == "" || last.route != route {
		*last = encodedRoute{route, routesPrefix + encodeRoute(route)}
	}
	return last.prefix
}

// An encodedRoute lets a call ask the host for its position once, instead of for each row.
type encodedRoute struct{ route, prefix string }

func cutRoute(encoded string) (route, rest string) {
	position, rest, _ := cutText(encoded)
	hashBytes := len(ranges.Position(nil))
	return position[hashBytes:], rest
}

func cutText(encoded string) (text, rest string, ok bool) {
	escaped, rest, ok := strings.Cut(encoded, textEnd)
	text = unescape(escaped)
	return text, rest, ok && utf8.ValidString(text) && len(escaped) == len(text)+strings.Count(text, "\x00")
}

// cutEncodedTexts splits after a number of texts, without decoding them. Both results are empty if there are fewer.
func cutEncodedTexts(encoded string, count int) (texts, rest string) {
	length := 0
	for range count {
		end := strings.Index(encoded[length:], textEnd)
		if end < 0 {
			return "", ""
		}
		length += end + len(textEnd)
	}
	return encoded[:length], encoded[length:]
}

func fieldsOf(value reflect.Value) []reflect.Value {
	fields := make([]reflect.Value, value.NumField())
	for i := range fields {
		fields[i] = value.Field(i)
	}
	return fields
}

// keyParts are the fields of a struct, or else the key itself. They are not a slice, so that the key stays on the stack.
type keyParts struct {
	key   reflect.Value
	count int
}

// partsOf panics if K is no type of key.
func partsOf[K any](key *K) keyParts {
	parts := keyParts{reflect.ValueOf(key).Elem(), 1}
	if parts.key.Kind() == reflect.Struct {
		parts.count = parts.key.NumField()
	}
	isKey := parts.count > 0
	for i := range parts.count {
		part := parts.at(i)
		isKey = isKey && part.CanSet() && (part.Kind() == reflect.String || isInteger(part))
	}
	if !isKey {
		panic(fmt.Sprintf("unsupported key type %s; use a string, an integer other than uint and uint64, "+
			"or a struct with exported fields of these types", reflect.TypeFor[K]()))
	}
	return parts
}

func (p keyParts) at(i int) reflect.Value {
	if p.key.Kind() == reflect.Struct {
		return p.key.Field(i)
	}
	return p.key
}

func (p keyParts) appendTo(out []byte) []byte {
	for i := range p.count {
		out = appendPart(out, p.at(i))
	}
	return out
}

// isInteger reports whether every value of the part's type fits a signed 64-bit integer.
func isInteger(part reflect.Value) bool {
	return part.CanInt() || part.CanUint() && part.Type().Bits() < 64
}

func encodePart(part reflect.Value) string { return string(appendPart(make([]byte, 0, 32), part)) }

func appendPart(out []byte, part reflect.Value) []byte {
	switch {
	case part.CanInt():
		return binary.BigEndian.AppendUint64(append(out, integerTag...), uint64(part.Int())^signBit)
	case part.CanUint() && part.Uint() >= signBit:
		return binary.BigEndian.AppendUint64(append(out, largeIntegerTag...), part.Uint())
	case part.CanUint():
		return binary.BigEndian.AppendUint64(append(out, integerTag...), part.Uint()^signBit)
	case part.Kind() == reflect.Bool:
		return append(append(out, booleanTag...), encodeFlag(part.Bool())...)
	}
	return appendEscaped(append(out, textTag...), checkText(part.String()))
}

func decodeKey[K any](encoded string) (key K, ok bool) {
	parts := partsOf(&key)
	for i := range parts.count {
		part := parts.at(i)
		if rest, tagged := strings.CutPrefix(encoded, textTag); tagged && !isInteger(part) {
			var text string
			text, encoded, ok = cutText(rest)
			part.SetString(text)
		} else if rest, ok = strings.CutPrefix(encoded, integerTag); ok && isInteger(part) && len(rest) >= 8 {
			encoded, ok = rest[8:], codec.SetInteger(part, int64(binary.BigEndian.Uint64([]byte(rest[:8]))^signBit))
		} else {
			ok = false
		}
		if !ok {
			return key, false
		}
	}
	return key, encoded == ""
}

func tooLong(storeKey string) bool { return len(storeKey) > maxStoreKeyBytes }

// successor returns the first valid store key after one of the SDK's.
func successor(key string) string {
	if len(key) < maxStoreKeyBytes {
		return key + "\x00"
	}
	last := len(key) - 1
	for key[last] == 0xff {
		last--
	}
	return key[:last] + string([]byte{key[last] + 1})
}

const (
	// maxBatchPairs limits how far a scan reads ahead. It covers a default page and the row after it.
	maxBatchPairs = 128
	// garbagePerPairBytes estimates the allocations for decoding a row, in addition to its size.
	garbagePerPairBytes = 1024
)

// shortenBounds widens an interval to bounds that the host accepts, and filters out the keys that this adds.
func shortenBounds(start, end string, yield func(string, []byte) bool) (string, string, func(string, []byte) bool) {
	filter := func(key string, value []byte) bool { return key < start || key >= end || yield(key, value) }
	shortEnd := end
	if tooLong(end) {
		shortEnd = successor(end[:maxStoreKeyBytes])
	}
	return start[:min(len(start), maxStoreKeyBytes)], shortEnd, filter
}

// scan iterates from start (inclusive) to end (exclusive), in batches of at most batch pairs.
func scan(start, end string, batch int, reverse bool) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		start, end := start, end
		if tooLong(start) || tooLong(end) {
			start, end, yield = shortenBounds(start, end, yield)
		}
		for start < end {
			pairs := rawStore.Scan([]byte(start), []byte(end), uint32(min(batch, maxBatchPairs)), reverse)
			if len(pairs) == 0 {
				return
			}
			garbage := 0
			for _, pair := range pairs {
				if !yield(string(pair.Key), pair.Value) {
					return
				}
				garbage += len(pair.Value) + garbagePerPairBytes
			}
			if last := string(pairs[len(pairs)-1].Key); reverse {
				end = last
			} else {
				start = successor(last)
			}
			// The collector otherwise runs only between calls, and a long migration would exhaust memory.
			abi.End()
			abi.Collect(garbage)
		}
	}
}
