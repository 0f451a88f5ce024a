package codec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// None is encoded as null.
type None struct{}

// JSON is the text of any JSON value.
type JSON []byte

// Tuple makes the struct that embeds it an array of its other fields.
type Tuple struct{}

type kind int

const (
	scalarKind kind = iota
	pointerKind
	listKind
	mapKind
	recordKind
	tupleKind
	anyKind
)

// A Type describes the JSON form of a Go type.
type Type struct {
	kind   kind
	source reflect.Type
	scalar *scalar
	key    *Type // of a map
	item   *Type // of a pointer, list or map
	fields []field
	// isDerived marks a result of AsTuple, whose source has another form.
	isDerived bool
	// hasOddName marks a record in which a field's name needs escapes.
	hasOddName bool
	// required has a bit for each of a record's first 64 fields that is not optional.
	required uint64
}

type field struct {
	*Type
	name                         string
	label                        string // "name":
	index                        []int
	tag                          reflect.StructTag
	optional, omitEmpty, routing bool
}

// of returns the field of a struct.
func (f *field) of(record reflect.Value) reflect.Value {
	for _, i := range f.index {
		record = record.Field(i)
	}
	return record
}

func (f *field) omits(value reflect.Value) bool {
	return f.optional && value.IsZero() ||
		f.omitEmpty && (value.Kind() == reflect.Slice || value.Kind() == reflect.Map) && value.Len() == 0
}

// The cache saves fuel on every row after the first. It never affects a result.
var (
	cache     = map[reflect.Type]*Type{}
	cacheLock sync.Mutex
)

// For analyzes a Go type. It panics if the type has no JSON form.
func For[T any]() *Type {
	source := reflect.TypeFor[T]()
	cacheLock.Lock()
	defer cacheLock.Unlock()
	t := cache[source]
	if t == nil {
		t = analysis{}.of(source, source.String())
		cache[source] = t
	}
	return t
}

// Arguments is like [For] for the arguments of a method, which are always an object.
func Arguments[T any]() *Type {
	t := For[T]()
	if t.source == reflect.TypeFor[None]() {
		return For[struct{}]()
	}
	if t.kind != recordKind {
		panic(fmt.Sprintf("the arguments must be a struct, not %s", t.source))
	}
	return t
}

// AsTuple returns the type that encodes a struct as an array. Other types are unchanged.
func (t *Type) AsTuple() *Type {
	if t.kind != recordKind {
		return t
	}
	return &Type{kind: tupleKind, source: t.source, fields: t.fields, isDerived: true}
}

// RoutingKey returns the JSON name of the field that is tagged as the routing key, or "".
func (t *Type) RoutingKey() (name string) {
	for _, f := range t.fields {
		if !f.routing {
			continue
		}
		if name != "" || f.optional || f.source.Kind() != reflect.String {
			panic(fmt.Sprintf("%s.%s: the routing key must be a single required string", t.source, f.name))
		}
		name = f.name
	}
	return name
}

// An analysis holds the types seen so far, which may refer to each other.
type analysis map[reflect.Type]*Type

func (a analysis) of(source reflect.Type, path string) *Type {
	if t := a[source]; t != nil {
		return t
	}
	t := &Type{source: source, scalar: scalarOf(source)}
	a[source] = t
	_, custom := reflect.New(source).Interface().(json.Marshaler)
	switch kind := source.Kind(); {
	case t.scalar != nil:
	case custom:
		panic(fmt.Sprintf("%s: MarshalJSON has no schema; implement MarshalText and UnmarshalText instead", path))
	case kind == reflect.Pointer:
		t.kind, t.item = pointerKind, a.of(source.Elem(), path)
	case kind == reflect.Slice && source == reflect.TypeFor[JSON]():
		t.kind = anyKind
	case kind == reflect.Slice:
		t.kind, t.item = listKind, a.of(source.Elem(), path)
	case kind == reflect.Map && source.Key().Kind() == reflect.String:
		t.kind, t.key, t.item = mapKind, a.of(source.Key(), path), a.of(source.Elem(), path)
	case kind == reflect.Struct:
		t.kind = recordKind
		a.addFields(t, source, nil, path)
	default:
		panic(fmt.Sprintf("%s: unsupported type %s; use a string, number, bool, time.Time, struct, pointer, "+
			"slice, or map with string keys", path, source))
	}
	return t
}

func (a analysis) addFields(t *Type, source reflect.Type, parent []int, parentPath string) {
	for i := range source.NumField() {
		declared := source.Field(i)
		tag, path, index := declared.Tag.Get("json"), parentPath+"."+declared.Name, append(slices.Clip(parent), i)
		options := strings.Split(tag, ",")
		switch embedded := declared.Anonymous && options[0] == ""; {
		case tag == "-":
			continue
		case embedded && declared.Type == reflect.TypeFor[Tuple]():
			t.kind = tupleKind
			continue
		case embedded && declared.Type.Kind() == reflect.Struct:
			a.addFields(t, declared.Type, index, path)
			continue
		case embedded:
			panic(path + ": only a struct can be embedded; give the field a name")
		case !declared.IsExported():
			panic(path + ": an unexported field would be lost; export it, or tag it `json:\"-\"`")
		}
		f := field{Type: a.of(declared.Type, path), name: cmp.Or(options[0], declared.Name), index: index, tag: declared.Tag}
		if options[0] == "" {
			if name, ok := declared.Tag.Lookup("quorateName"); ok {
				f.name = name
			}
		}
		f.optional = declared.Type.Kind() == reflect.Pointer
		for _, option := range append(options[1:], declared.Tag.Get("quorate")) {
			switch option {
			case "":
			case "omitempty", "omitzero":
				f.optional, f.omitEmpty = true, f.omitEmpty || option == "omitempty"
			case "routingKey":
				f.routing = true
			case "required":
				f.optional = false
			case "tuple":
				f.Type = f.AsTuple()
			default:
				panic(fmt.Sprintf("%s: unsupported tag option %q; use omitempty, omitzero, required or routingKey", path, option))
			}
		}
		if t.hasField(f.name) {
			panic(fmt.Sprintf("%s: another field is also named %q", path, f.name))
		}
		f.label, t.hasOddName = `"`+f.name+`":`, t.hasOddName || plainLength(f.name) < len(f.name)
		if !f.optional {
			t.required |= 1 << len(t.fields)
		}
		t.fields = append(t.fields, f)
	}
}

func (t *Type) hasField(name string) bool {
	return slices.ContainsFunc(t.fields, func(f field) bool { return f.name == name })
}
