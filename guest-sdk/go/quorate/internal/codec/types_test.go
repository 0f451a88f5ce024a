package codec

import (
	"reflect"
	"testing"
)

type branch struct {
	X    int
	Next []link
	Y    int
}

type link struct {
	To branch `json:"to" quorate:"tuple"`
}

type tupleBranch struct {
	X    int
	Next []tupleLink
	Tuple
}

type tupleLink struct {
	To tupleBranch `json:"to" quorate:"tuple"`
}

func checkStored[T any](t *testing.T, value T, text string) {
	t.Helper()
	if first, second := For[T](), For[T](); first != second {
		t.Errorf("%T is analyzed for each use", value)
	}
	if got := string(Marshal(value, "row", "test")); got != text {
		t.Errorf("wrote %s, want %s", got, text)
	}
	if got, err := Unmarshal[T]([]byte(text)); err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("read %s as %+v (%v), want %+v", text, got, err, value)
	}
}

// The texts are those of 0.4.0. The form of a type must not depend on the types that were used before it.
func TestTuplesInRecursiveTypesKeepTheirStoredForm(t *testing.T) {
	checkStored(t, branch{1, []link{{branch{X: 3}}}, 2}, `{"X":1,"Next":[{"to":[3]}],"Y":2}`)
	checkStored(t, link{branch{1, []link{}, 2}}, `{"to":[1,[],2]}`)
	checkStored(t, tupleLink{tupleBranch{X: 1, Next: []tupleLink{}}}, `{"to":[1,[]]}`)
	checkStored(t, tupleBranch{X: 1, Next: []tupleLink{{tupleBranch{X: 3}}}}, `[1,[{"to":[3]}]]`)
}
