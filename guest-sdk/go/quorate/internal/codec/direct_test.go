package codec

// These tests compare the direct reader and writer with the general path.

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

const seeds = 3000

// An outcome is everything that a plugin can observe of a conversion.
type outcome struct {
	value     any
	err       string
	wordCalls []string
}

func observe[E comparable](convert func() (any, E)) outcome {
	wordCalls = nil
	value, err := convert()
	if err != *new(E) {
		return outcome{nil, fmt.Sprint(err), wordCalls}
	}
	return outcome{value, "", wordCalls}
}

// checkWrite returns the text of a value, or "" if it has none.
func checkWrite(t *testing.T, from reflect.Value) string {
	t.Helper()
	subject := typeOf(from.Type())
	got := observe(func() (any, *Error) {
		out, err := subject.write(nil, from, 0)
		return string(out), err
	})
	want := observe(func() (any, *Error) {
		encoded, err := subject.encode(from, 0)
		return string(Append(nil, encoded)), err
	})
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("writing %#v:\n got %+v\nwant %+v", from, got, want)
	}
	text, _ := got.value.(string)
	return text
}

// checkRead reports whether the direct reader accepts a text.
func checkRead(t *testing.T, source reflect.Type, text string) bool {
	t.Helper()
	subject := typeOf(source)
	general := func(strict bool) outcome {
		return observe(func() (any, error) {
			to := reflect.New(source).Interface()
			parsed, err := Parse([]byte(text))
			if err != nil {
				return nil, err
			}
			if err := subject.Decode(parsed, to, strict); err != nil {
				return nil, err
			}
			return to, nil
		})
	}
	got := observe(func() (any, error) {
		to := reflect.New(source).Interface()
		return to, subject.Unmarshal([]byte(text), to)
	})
	if want := general(false); !reflect.DeepEqual(got, want) {
		t.Fatalf("reading %q as %v:\n got %+v\nwant %+v", text, source, got, want)
	}
	if to := reflect.New(source).Interface(); subject.ReadArguments(text, to) && !reflect.DeepEqual(to, general(true).value) {
		t.Fatalf("reading the arguments %q as %v: got %+v, want %+v", text, source, to, general(true))
	}
	return (&reader{text: text}).all(subject, reflect.New(source).Elem(), 0)
}

func checkShare(t *testing.T, what string, count, total, percent int) {
	t.Helper()
	if t.Logf("%s: %d of %d", what, count, total); count*100 < total*percent {
		t.Errorf("want at least %d%%", percent)
	}
}

func TestRandomValuesAreWrittenAsByTheGeneralPath(t *testing.T) {
	valid := 0
	for seed := range seeds {
		r := newRandom(seed)
		source := r.record(2)
		for range 4 {
			if checkWrite(t, r.value(source, 3)) != "" {
				valid++
			}
		}
	}
	checkShare(t, "valid values", valid, 4*seeds, 50)
	checkShare(t, "invalid values", 4*seeds-valid, 4*seeds, 10)
}

func TestRandomRowsAreReadAsByTheGeneralPath(t *testing.T) {
	var usual, damaged, accepted int
	for seed := range seeds {
		r := newRandom(seed)
		source := r.record(2)
		text := checkWrite(t, r.value(source, 3))
		if text == "" {
			continue
		}
		parsed, _ := Parse([]byte(text))
		older := append(Object{{"removed", pick[any](r, nil, Raw("1.5"), "a,b")}}, parsed.(Object)...)
		for _, intact := range []string{text, string(Append(nil, r.rearrange(older, false)))} {
			if !checkRead(t, source, intact) && r.isUsual {
				t.Fatalf("the direct reader refused %q as %v", intact, source)
			}
		}
		if r.isUsual {
			usual++
		}
		for range 30 {
			if damaged++; checkRead(t, source, r.damage(text)) {
				accepted++
			}
		}
	}
	checkShare(t, "intact rows that are read directly", usual, seeds, 50)
	checkShare(t, "damaged rows that are read directly", accepted, damaged, 5)
}

func TestEveryTokenIsReadAsByTheGeneralPath(t *testing.T) {
	for _, source := range slices.Concat(usualTypes, unusualTypes) {
		for _, token := range tokens {
			checkRead(t, source, token)
			checkRead(t, reflect.SliceOf(source), "["+token+"]")
		}
	}
	for _, token := range tokens {
		checkRead(t, reflect.TypeFor[Stamp](), `{"removed":`+token+`}`)
		checkRead(t, reflect.TypeFor[Stamp](), `{"removed":0`+token+`:1}`)
	}
}

func TestEveryChangeToATimeIsReadAsByTheGeneralPath(t *testing.T) {
	for _, text := range []string{`"2024-02-29T23:59:59.999Z"`, `"0001-10-31T10:00:00.000Z"`, `"1900-02-28T20:50:50.000Z"`} {
		for at := range len(text) {
			for c := range 128 {
				checkRead(t, reflect.TypeFor[time.Time](), text[:at]+string(rune(c))+text[at+1:])
			}
		}
	}
}

func TestTheDirectPathKeepsTheDepthLimit(t *testing.T) {
	value := &chain{}
	for depth := 1; depth <= maxDepth+1; depth, value = depth+1, (&chain{Next: value}) {
		text := strings.Repeat(`{"next":`, depth-1) + "{}" + strings.Repeat("}", depth-1)
		written := checkWrite(t, reflect.ValueOf(value).Elem()) == text
		read, isArgument := checkRead(t, reflect.TypeFor[chain](), text), For[chain]().ReadArguments(text, new(chain))
		if written != (depth <= maxDepth) || read != (depth <= maxDepth) || isArgument != (depth < maxDepth) {
			t.Errorf("depth %d: written %v, read %v, read as arguments %v", depth, written, read, isArgument)
		}
	}
}

func TestAWideRecordNeedsItsLastField(t *testing.T) {
	var fields []reflect.StructField
	for i := range maxReadFields + 1 {
		fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: reflect.TypeFor[int]()})
		source := reflect.StructOf(fields)
		text := checkWrite(t, reflect.New(source).Elem())
		checkRead(t, source, text)
		checkRead(t, source, strings.Replace(text, fmt.Sprintf(`,"F%d":0`, i), "", 1))
	}
}

func TestAListHasNoSpareCapacity(t *testing.T) {
	if list, err := Unmarshal[[]int]([]byte("[1,2,3]")); err != nil || cap(list) != 3 {
		t.Errorf("capacity %d: %v", cap(list), err)
	}
}

// The writer's fallback gives the same bytes, so only its allocations show that it ran.
func TestUsualRowsAreWrittenWithoutAllocating(t *testing.T) {
	row := struct {
		Items []stamped
		Color color
		Count *int64
		Flag  bool
		Time  time.Time
	}{[]stamped{{Stamp{1000}, "é\n"}}, "red", new(int64), true, time.Now()}
	from, out := reflect.ValueOf(&row).Elem(), make([]byte, 0, 1024)
	subject := typeOf(from.Type())
	if count := testing.AllocsPerRun(1, func() { subject.write(out, from, 0) }); count > 0 {
		t.Errorf("%v allocations", count)
	}
}

func TestAFailedAnalysisLeavesNoIncompleteType(t *testing.T) {
	type invalid struct{ Next *struct{ Channel chan int } }
	for range 2 {
		func() {
			defer func() {
				if problem := fmt.Sprint(recover()); !strings.HasPrefix(problem, "codec.invalid.Next.Channel: unsupported") {
					t.Errorf("got %s", problem)
				}
			}()
			For[invalid]()
		}()
	}
}
