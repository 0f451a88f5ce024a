package typed

import (
	"encoding/base64"
	"strings"

	"quorate/internal/codec"
)

// The sizes of encoded parts, including their tags.
const (
	integerPartBytes = 9
	booleanPartBytes = 2
)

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

func encodeCursor(position string) *string {
	cursor := base64.StdEncoding.EncodeToString([]byte(position))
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
func parseCursors(base, text string, types []codec.IndexType) (after, through string, ok bool) {
	key := func(cursor string) (string, bool) {
		decoded, ok := codec.ParseBase64(cursor)
		position := string(decoded)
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
