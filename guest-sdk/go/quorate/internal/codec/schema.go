package codec

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Schemas derives JSON Schemas that share definitions. The zero value is ready for use.
type Schemas struct {
	// Definitions is the content of "$defs".
	Definitions Object
	sources     []reflect.Type // parallel to Definitions
}

// Of returns a type's schema, which is a reference for enums and named composite types.
func (s *Schemas) Of(t *Type) Object {
	isPlain := t.kind == anyKind || t.kind == scalarKind && t.scalar.form != enumForm
	if t.source.Name() == "" || t.isDerived || isPlain {
		return s.Inline(t)
	}
	i := slices.Index(s.sources, t.source)
	if i < 0 {
		base := definitionName(t.source.Name())
		name := base
		for suffix := 2; s.Definitions.Get(name) != nil; suffix++ {
			name = base + strconv.Itoa(suffix)
		}
		// The name is reserved first, because the type may refer to itself.
		i, s.sources, s.Definitions = len(s.sources), append(s.sources, t.source), s.Definitions.With(name, true)
		schema := s.Inline(t)
		s.Definitions[i].value = schema
	}
	return Object{{"$ref", "#/$defs/" + s.Definitions[i].name}}
}

// definitionName turns "seat" into "Seat", and "Page[string,main.seat]" into "SeatPage".
func definitionName(goName string) string {
	words := strings.FieldsFunc(goName, func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '_')
	})
	title := func(word string) string { return strings.ToUpper(word[:1]) + word[1:] }
	switch {
	case len(words) == 0:
		return "Type"
	case strings.Contains(goName, "["):
		return title(words[len(words)-1]) + title(words[0])
	}
	return title(strings.Join(words, ""))
}

// Inline is like [Schemas.Of], but never returns a reference.
func (s *Schemas) Inline(t *Type) Object {
	switch t.kind {
	case scalarKind:
		schema, _ := t.describeScalar()
		return schema
	case anyKind:
		return nil
	case pointerKind:
		return Object{{"anyOf", []any{s.Of(t.item), ofType("null")}}}
	case listKind:
		return ofType("array").With("items", s.Of(t.item))
	case mapKind:
		return ofType("object").With("additionalProperties", s.Of(t.item))
	case tupleKind:
		var items []any
		for _, f := range t.fields {
			items = append(items, s.Of(f.Type))
		}
		count := Raw(strconv.Itoa(len(items)))
		return ofType("array").With("prefixItems", items).With("minItems", count).With("maxItems", count)
	}
	var properties Object
	var required []any
	for _, f := range t.fields {
		if f.kind == pointerKind && f.optional {
			f.Type = f.item
		}
		properties = properties.With(f.name, s.Of(f.Type).WithText("description", f.tag.Get("description")))
		if !f.optional {
			required = append(required, f.name)
		}
	}
	return ofType("object").With("properties", properties).With("required", required)
}

func ofType(name string) Object { return Object{{"type", name}} }

// describeScalar returns a scalar's schema, and the words with which an error says what was expected.
func (t *Type) describeScalar() (schema Object, expected string) {
	text := ofType("string")
	switch s := t.scalar; s.form {
	case nullForm:
		return ofType("null"), "null"
	case booleanForm:
		return ofType("boolean"), "true or false"
	case integerForm:
		low, high, schema := strconv.FormatInt(s.lowest, 10), strconv.FormatInt(s.highest, 10), ofType("integer")
		if s.lowest > -MaxInteger {
			schema = schema.With("minimum", Raw(low))
		}
		if s.highest < MaxInteger {
			schema = schema.With("maximum", Raw(high))
		}
		return schema, "an integer from " + low + " to " + high
	case integer64Form:
		kind := t.source.Kind().String()
		return text.With("format", kind), "a decimal string in the range of " + kind
	case floatForm:
		return ofType("number"), "a finite number"
	case decimalForm:
		return text.With("format", "decimal"), `a decimal string such as "19.90"`
	case enumForm:
		var list []any
		for _, value := range s.values {
			list = append(list, value)
		}
		return text.With("enum", list), "one of " + string(Append(nil, list))
	case textualForm:
		return text, "a valid " + t.source.Name() + " as a string"
	case bytesForm:
		return text.With("contentEncoding", "base64"), "standard base64 with padding"
	case timeForm:
		return text.With("format", "date-time"), "an RFC 3339 time in the years 0001 to 9999"
	}
	return text, "a string of valid Unicode"
}
