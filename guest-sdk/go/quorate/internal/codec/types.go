package codec

import (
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
	scalar scalar
	key    *Type // of a map
	item   *Type // of a pointer, list or map
	fields []field
	// isDerived marks a result of AsTuple, whose source has another form.
	isDerived bool
	// isIncomplete marks a type whose parts are still being analyzed.
	isIncomplete bool
	// hasOddName marks a record in which a field's name needs escapes.
	hasOddName bool
	// isUnreadable marks a type that the direct reader does not try.
	isUnreadable bool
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

// The cache saves fuel on every row after the first, and for a type that is part of several others. It never affects a
// result. Its keys are the addresses of types, which are cheaper to hash than interfaces.
var (
	cache = make(map[uintptr]*Type, 24) // a typical call does not grow it
	// unshared has the types that must not become parts of others.
	unshared  map[uintptr]*Type
	cacheLock sync.Mutex
)

func addressOf(source reflect.Type) uintptr { return reflect.ValueOf(source).Pointer() }

// For analyzes a Go type. It panics if the type has no JSON form.
func For[T any]() *Type { return typeOf(reflect.TypeFor[T]()) }

func typeOf(source reflect.Type) *Type {
	cacheLock.Lock()
	defer cacheLock.Unlock()
	if t := cache[addressOf(source)]; t != nil {
		return t
	}
	if t := unshared[addressOf(source)]; t != nil {
		return t
	}
	return analyze(source)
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
	return &Type{kind: tupleKind, source: t.source, fields: t.fields, isDerived: true, isUnreadable: true}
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

// RouteOf returns the routing key in the record that pointer points to, or "".
func (t *Type) RouteOf(pointer any) string {
	for i := range t.fields {
		if f := &t.fields[i]; f.routing {
			return f.of(reflect.ValueOf(pointer).Elem()).String()
		}
	}
	return ""
}

// An analysis adds a type and its parts to the cache. They may refer to each other, so each is added before it is complete.
type analysis struct {
	// path leads to the current field, as in main.order, Lines, Price.
	path                     []string
	hasCycle, hasTupleOption bool
}

func analyze(source reflect.Type) (t *Type) {
	defer func() {
		if t == nil {
			clear(cache) // a panic has left incomplete types
		}
	}()
	a := analysis{path: append(make([]string, 0, 4), source.String())}
	root := a.of(source)
	// In a cycle, the option tuple takes the fields that are known so far, and stored rows have that form. It depends on
	// where the analysis began, so no other analysis may reuse these types.
	if a.hasCycle && a.hasTupleOption {
		clear(cache)
		if unshared == nil {
			unshared = map[uintptr]*Type{}
		}
		unshared[addressOf(source)] = root
	}
	return root
}

func (a *analysis) fail(problem string) { panic(strings.Join(a.path, ".") + ": " + problem) }

func (a *analysis) of(source reflect.Type) *Type {
	address := addressOf(source)
	if t := cache[address]; t != nil {
		a.hasCycle = a.hasCycle || t.isIncomplete
		return t
	}
	t := &Type{source: source, scalar: scalarOf(source), isIncomplete: true}
	cache[address] = t
	if t.scalar.form == noForm {
		a.addParts(t, source)
	}
	t.isIncomplete, t.isUnreadable = false, !t.isReadable()
	return t
}

func (a *analysis) addParts(t *Type, source reflect.Type) {
	_, custom := methodsOf(source).(json.Marshaler)
	switch kind := source.Kind(); {
	case custom:
		a.fail("MarshalJSON has no schema; implement MarshalText and UnmarshalText instead")
	case kind == reflect.Pointer:
		t.kind, t.item = pointerKind, a.of(source.Elem())
	case kind == reflect.Slice && source == reflect.TypeFor[JSON]():
		t.kind = anyKind
	case kind == reflect.Slice:
		t.kind, t.item = listKind, a.of(source.Elem())
	case kind == reflect.Map && source.Key().Kind() == reflect.String:
		t.kind, t.key, t.item = mapKind, a.of(source.Key()), a.of(source.Elem())
	case kind == reflect.Struct:
		t.kind = recordKind
		a.addFields(t, source, nil)
	default:
		a.fail("unsupported type " + source.String() + "; use a string, number, bool, time.Time, struct, pointer, " +
			"slice, or map with string keys")
	}
}

func (a *analysis) addFields(t *Type, source reflect.Type, parent []int) {
	t.fields = slices.Grow(t.fields, source.NumField())
	for i := range source.NumField() {
		declared := source.Field(i)
		tag, index := declared.Tag.Get("json"), append(slices.Clip(parent), i)
		name, options, _ := strings.Cut(tag, ",")
		a.path = append(a.path, declared.Name)
		switch embedded := declared.Anonymous && name == ""; {
		case tag == "-":
		case embedded && declared.Type == reflect.TypeFor[Tuple]():
			t.kind = tupleKind
		case embedded && declared.Type.Kind() == reflect.Struct:
			a.addFields(t, declared.Type, index)
		case embedded:
			a.fail("only a struct can be embedded; give the field a name")
		case !declared.IsExported():
			a.fail("an unexported field would be lost; export it, or tag it `json:\"-\"`")
		default:
			f := field{Type: a.of(declared.Type), name: name, index: index, tag: declared.Tag}
			if name == "" {
				var isNamed bool
				if f.name, isNamed = declared.Tag.Lookup("quorateName"); !isNamed {
					f.name = declared.Name
				}
			}
			a.addField(t, f, options)
		}
		a.path = a.path[:len(a.path)-1]
	}
}

func (a *analysis) addField(t *Type, f field, options string) {
	f.optional = f.source.Kind() == reflect.Pointer
	for options != "" {
		var option string
		option, options, _ = strings.Cut(options, ",")
		a.apply(&f, option)
	}
	a.apply(&f, f.tag.Get("quorate"))
	if t.hasField(f.name) {
		a.fail(fmt.Sprintf("another field is also named %q", f.name))
	}
	if !f.optional {
		t.required |= 1 << len(t.fields)
	}
	f.label, t.hasOddName = `"`+f.name+`":`, t.hasOddName || plainLength(f.name) < len(f.name)
	t.fields = append(t.fields, f)
}

func (a *analysis) apply(f *field, option string) {
	switch option {
	case "":
	case "omitempty", "omitzero":
		f.optional, f.omitEmpty = true, f.omitEmpty || option == "omitempty"
	case "routingKey":
		f.routing = true
	case "required":
		f.optional = false
	case "tuple":
		f.Type, a.hasTupleOption = f.AsTuple(), a.hasTupleOption || f.kind == recordKind || f.kind == tupleKind
	default:
		a.fail(fmt.Sprintf("unsupported tag option %q; use omitempty, omitzero, required or routingKey", option))
	}
}

func (t *Type) hasField(name string) bool {
	return slices.ContainsFunc(t.fields, func(f field) bool { return f.name == name })
}
