package typed

import (
	"reflect"

	"quorate/internal/codec"
)

// base returns the common prefix of the index's entries and violations under a route.
func (l *indexLayout) base(route string) string { return route + entryTag + l.id }

func (l *indexLayout) violation(route, key string) []byte {
	storeKey := l.base(route) + violationTag + key
	return []byte(storeKey[:min(len(storeKey), maxStoreKeyBytes)])
}

// parseRow returns nil unless a stored row is a JSON object.
func parseRow(stored []byte) codec.Object {
	parsed, _ := codec.Parse(stored)
	row, _ := parsed.(codec.Object)
	return row
}

// entry returns the store key of a row's entry, or "" if it has none.
func (x *index) entry(route, key string, row codec.Object) string {
	layout, values := x.layout(), ""
	for _, field := range layout.fields {
		value := field.Read(row.Get(field.name))
		if !value.IsValid() {
			return ""
		}
		values += encodePart(value)
	}
	if x.unique {
		return layout.base(route) + values
	}
	return layout.base(route) + values + key
}

// encodeValues encodes Go values of the leading fields as their stored JSON would be.
func (x *index) encodeValues(values []any) (encoded string) {
	fields := x.layout().fields
	if len(values) > len(fields) {
		x.fail("got %d values for %d fields", len(values), len(fields))
	}
	for i, field := range fields[:len(values)] {
		value := reflect.ValueOf(values[i])
		source := field.Source()
		switch kind := value.Kind(); {
		case field.IndexType == codec.IntegerIndex && (value.CanInt() || value.CanUint()):
		case field.IndexType == codec.BooleanIndex && kind == reflect.Bool:
		case kind == source.Kind() && (kind == reflect.String || value.Type() == source):
			value = reflect.ValueOf(field.Encode(value.Convert(source).Interface(), "a value of index", x.name))
		default:
			x.fail("the value %v does not fit the field %q of type %s", values[i], field.name, source)
		}
		encoded += encodePart(value)
	}
	return encoded
}

// owner returns the key of the row that has an entry, or "" if there is none.
func owner(entry string) string {
	if tooLong(entry) {
		return ""
	}
	key, _ := rawStore.Get([]byte(entry))
	return string(key)
}

// An entryChange deletes one store key and writes one entry. Either may be empty.
type entryChange struct{ obsolete, entry []byte }

// change checks the replacement of a row, and returns what it means for the index. It writes nothing.
func (x *index) change(route, key string, oldRow, newRow codec.Object) (change entryChange, _ error) {
	before, after := x.entry(route, key, oldRow), x.entry(route, key, newRow)
	if before == after {
		if x.unique && after != "" && !tooLong(after) && owner(after) == "" {
			return entryChange{x.layout().violation(route, key), []byte(after)}, nil
		}
		return change, nil
	}
	if tooLong(after) {
		return change, x.reject(ErrIndexKeyTooLong, "")
	}
	if x.unique && after != "" {
		if other := owner(after); other != "" && other != key {
			return change, x.reject(ErrDuplicate, "")
		}
	}
	if tooLong(before) || x.unique && before != "" && owner(before) != key {
		return entryChange{x.layout().violation(route, key), []byte(after)}, nil
	}
	return entryChange{[]byte(before), []byte(after)}, nil
}

// updateIndexes runs before a row is written or deleted. The row is nil if it can have no entries. After an error,
// nothing has changed.
func (t *table) updateIndexes(view *indexView, storeKey []byte, newRow codec.Object) error {
	route, rest := cutEncodedTexts(string(storeKey), 1)
	_, key := cutEncodedTexts(rest[len(rowTag):], 1)
	var oldRow codec.Object
	if stored, found := rawStore.Get(storeKey); found {
		oldRow = parseRow(stored)
	}
	changes := make([]entryChange, len(t.indexes))
	for i, x := range t.indexes {
		if view.status(x, route) == waiting {
			continue
		}
		var err error
		if changes[i], err = x.change(route, key, oldRow, newRow); err != nil {
			return err
		}
	}
	for _, change := range changes {
		if len(change.obsolete) > 0 {
			rawStore.Delete(change.obsolete)
			view.removals++
		}
		if len(change.entry) > 0 {
			rawStore.Put(change.entry, []byte(key))
		}
	}
	return nil
}
