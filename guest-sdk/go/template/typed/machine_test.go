package main

import (
	"errors"
	"testing"

	"quorate/typed"
	"quorate/typed/typedtest"
)

func TestTotalCannotBecomeNegative(t *testing.T) {
	h := typedtest.New(t, plugin)
	if total, err := typedtest.Submit(h, add, addArgs{"apples", 3}); total != 3 || err != nil {
		t.Fatalf("got %d, %v; want 3", total, err)
	}
	if _, err := typedtest.Submit(h, add, addArgs{"apples", -5}); !errors.Is(err, errNegative) {
		t.Fatalf("got %v, want NEGATIVE", err)
	}
	page, err := typedtest.Query(h, list, typed.PageRequest{})
	if err != nil || len(page.Rows) != 1 || page.Rows[0].Value != 3 {
		t.Fatalf("got %v, %v; want one counter of 3", page, err)
	}
}
