package typed

import (
	"encoding/base64"
	"hash/fnv"
	"strings"

	"quorate/internal/codec"
)

// The sizes of encoded parts, including their tags.
const (
	integerPartBytes = 9
	booleanPartBytes = 2
)

// cursorTag tells an index from others whose fields have the same types. A table has none.
func (r Range[K, V]) cursorTag() string {
	if r.index == nil {
		return ""
	}
	names := r.table.name + "\x00" + r.index.name
	for _, field := range r.index.layout().fields {
		names += "\x00" + field.name
	}
	hash := fnv.New32a()
	hash.Write([]byte(names))
	return string(hash.Sum(nil))
}

// cursorParts returns the types of the parts of a position.
func (r Range[K, V]) cursorParts() (types []codec.IndexType) {
	if r.index != nil {
		for _, field := range r.index.layout().fields {
			types = append(types, field.IndexType)
		}
		if r.index.unique {
			return types
		}
	}
	key := partsOf(new(K))
	for i := range key.count {
		if isInteger(key.at(i)) {
			types = append(types, codec.IntegerIndex)
		} else {
			types = append(types, codec.StringIndex)
		}
	}
	return types
}

func (r Range[K, V]) encodeCursor(position string) *string {
	cursor := base64.StdEncoding.EncodeToString([]byte(position + r.cursorTag()))
	return &cursor
}

func hasParts(position string, types []codec.IndexType) bool {
	for _, part := range types {
		tag, length := position[:min(1, len(position))], 0
		switch {
		case part == codec.IntegerIndex && (tag == integerTag || tag == largeIntegerTag):
			length = integerPartBytes
		case part == codec.BooleanIndex && tag == booleanTag:
			length = booleanPartBytes
		case part == codec.StringIndex && tag == textTag:
			text, _ := cutEncodedTexts(position, 1)
			length = len(text)
		}
		if length == 0 || length > len(position) {
			return false
		}
		position = position[length:]
	}
	return position == ""
}

// parseCursors returns the store keys of a cursor, or of the two in START..END. The key of an absent cursor is empty.
func parseCursors(base, text, tag string, types []codec.IndexType) (after, through string, ok bool) {
	key := func(cursor string) (string, bool) {
		decoded, ok := codec.ParseBase64(cursor)
		position := string(decoded)
		// Older SDKs wrote no tag.
		if !hasParts(position, types) {
			position = strings.TrimSuffix(position, tag)
		}
		return base + position, cursor == "" || ok && !tooLong(base+position) && hasParts(position, types)
	}
	first, last, hasEnd := strings.Cut(text, "..")
	if hasEnd {
		if through, ok = key(last); !ok || last == "" {
			return "", "", false
		}
		if first == "" {
			return "", through, true
		}
	}
	after, ok = key(first)
	return after, through, ok
}
