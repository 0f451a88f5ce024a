package main

import (
	"fmt"
	"testing"
	"time"

	"quorate/typed"
	"quorate/typed/typedtest"
)

const movedRows = 200

type seat struct {
	Code string `json:"code"`
}

// A nextVersion has changed the key of seats, renamed holds to bookings, and removed drafts.
type nextVersion struct {
	seats          typed.Table[string, seat]
	bookings       typed.Table[int, seat]
	seatsByCode    typed.UniqueIndex[string, string, seat]
	bookingsByCode typed.UniqueIndex[string, int, seat]
}

func upgradeSeats(t *testing.T, migrate func(*typed.Migration, nextVersion)) (*typedtest.Harness, nextVersion, error) {
	old, p := typed.NewPlugin(), typed.NewPlugin()
	var tables []typed.Table[int, seat]
	for _, name := range []string{"seats", "holds", "drafts"} {
		tables = append(tables, typed.NewTable[int, seat](old, name))
		typed.NewUniqueIndex[string](tables[len(tables)-1], "byCode", "code")
	}
	h := typedtest.New(t, old)
	h.Access(func(m *typed.Migration) {
		for _, table := range tables {
			for key := range movedRows {
				table.Put(m.Route("a"), key, seat{fmt.Sprint("c", key)})
				table.Put(m.Route("b"), key, seat{fmt.Sprint("c", key)})
			}
		}
	})
	next := nextVersion{seats: typed.NewTable[string, seat](p, "seats"), bookings: typed.NewTable[int, seat](p, "bookings")}
	next.seatsByCode = typed.NewUniqueIndex[string](next.seats, "byCode", "code")
	next.bookingsByCode = typed.NewUniqueIndex[string](next.bookings, "byCode", "code")
	p.SetStateVersion(1, func(m *typed.Migration) error {
		migrate(m, next)
		return nil
	})
	return h, next, h.Upgrade(p)
}

func TestAMigrationChangesAKeyRenamesATableAndRemovesAnother(t *testing.T) {
	h, next, err := upgradeSeats(t, func(m *typed.Migration, next nextVersion) {
		typed.Move(m, "seats", next.seats, func(key int, row seat) (string, seat) { return fmt.Sprint("s", key), row })
		typed.Move(m, "holds", next.bookings, func(key int, row seat) (int, seat) { return key, row })
		m.Clear("drafts")
	})
	equal(t, err, nil)
	equal(t, h.Advance(time.Second), nil)
	h.Access(func(m *typed.Migration) {
		for _, show := range []string{"a", "b"} {
			moved, _ := next.seatsByCode.Get(m.Route(show), "c7")
			renamed, _ := next.bookingsByCode.Get(m.Route(show), "c7")
			equal(t, []any{moved.Key, renamed.Key}, []any{"s7", 7})
		}
	})
	// Two routing keys, with a row and an index entry in each of two tables.
	equal(t, len(storedPairs(h, "\xfe\x01")), 8*movedRows)
}

func TestAMoveFailsRatherThanOverwriteARow(t *testing.T) {
	_, _, err := upgradeSeats(t, func(m *typed.Migration, next nextVersion) {
		typed.Move(m, "seats", next.seats, func(_ int, row seat) (string, seat) { return "same", row })
	})
	mentions(t, err, "row 1 of table seats", "already has the key same")
}

func TestConvertingATableWhoseKeyHasChangedNamesTheRemedy(t *testing.T) {
	_, _, err := upgradeSeats(t, func(m *typed.Migration, next nextVersion) {
		typed.Convert(m, next.seats, func(_ string, row seat) seat { return row })
	})
	mentions(t, err, "stored key", "typed.Move")
}
