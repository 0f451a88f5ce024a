package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/store"
	"quorate/typed"
	"quorate/typed/typedtest"
)

func TestAnEmbeddedMarshalerCannotHideFields(t *testing.T) {
	type Lease struct {
		time.Time
		Owner string
	}
	wrapper := typed.NewPlugin()
	commandWith[struct{ Value struct{ time.Time } }](wrapper)
	equal(t, typedtest.New(t, typed.NewPlugin()).Upgrade(wrapper), nil)
	for name, define := range map[string]func(*typed.Plugin){
		"direct":  commandWith[struct{ Value Lease }],
		"nested":  commandWith[struct{ Value struct{ Lease } }],
		"pointer": commandWith[struct{ Value struct{ *time.Time } }],
	} {
		t.Run(name, func(t *testing.T) {
			p := typed.NewPlugin()
			define(p)
			mentions(t, typedtest.New(t, typed.NewPlugin()).Upgrade(p), ".Time", "give the field a name")
		})
	}
}

func TestAdoptionSkipsTypedRows(t *testing.T) {
	for _, length := range []int{1, 4096} {
		typedtest.New(t, typed.NewPlugin()).Access(func(m *typed.Migration) {
			row := []byte("\xfe\x01row")
			m.Store.Put(row, nil)
			for _, letter := range []string{"a", "b", "\xff"} {
				m.Store.Put([]byte(strings.Repeat(letter, length)), nil)
			}
			equal(t, initials(slices.Collect(m.Store.Prefix(nil))), "ab\xff")
			equal(t, initials(slices.Collect(m.Store.Reversed(nil, nil))), "\xffba")
			equal(t, initials(m.Store.Scan(nil, nil, 9, false)), "ab")
			equal(t, initials(m.Store.Scan([]byte("c"), nil, 1, false)), "\xff")
			m.Store.DeleteRange(nil, nil)
			equal(t, initials(store.View{}.Scan(nil, nil, 9, false)), "\xfe")
		})
	}
}

func initials(pairs []store.Pair) (text string) {
	for _, pair := range pairs {
		text += string(pair.Key[:1])
	}
	return text
}
