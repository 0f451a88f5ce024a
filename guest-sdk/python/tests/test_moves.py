"""Migrations that rename a table, remove one, or change the type of its key."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta

import pytest

from quorate.typed import Context, Machine, Migration, QueryContext, Table, UniqueIndex, command, query
from quorate.typed.testing import Harness

ROWS = 200


@dataclass
class Seat:
    code: str


class Old(Machine):
    seats, holds, drafts = Table[int, Seat]("seats"), Table[int, Seat]("holds"), Table[int, Seat]("drafts")
    seats_by_code = UniqueIndex("byCode", seats, lambda seat: seat.code)
    drafts_by_code = UniqueIndex("byCode", drafts, lambda seat: seat.code)

    @command(routing_key="show")
    def fill(self, ctx: Context, show: str) -> None:
        for table in self.seats, self.holds, self.drafts:
            for key in range(ROWS):
                table.put(ctx, key, Seat(f"c{key}"))


class New(Machine):
    state_version = 1
    seats, bookings = Table[str, Seat]("seats"), Table[int, Seat]("bookings")
    seats_by_code = UniqueIndex("byCode", seats, lambda seat: seat.code)
    bookings_by_code = UniqueIndex("byCode", bookings, lambda seat: seat.code)

    @query(routing_key="show")
    def find(self, ctx: QueryContext, show: str) -> list[str]:
        return [repr(index.get(ctx, "c7").key) for index in (self.seats_by_code, self.bookings_by_code)]


def upgrade(run: Callable[[Migration], None]) -> Harness:
    class Migrating(New):
        def migrate(self, ctx: Migration) -> None:
            run(ctx)

    group = Harness(Old)
    for show in "ab":
        group.call(Old.fill, show)
    group.upgrade(Migrating)
    return group


def test_a_migration_changes_a_key_renames_a_table_and_removes_another() -> None:
    def migrate(ctx: Migration) -> None:
        New.seats.move_from(ctx, Table[int, Seat]("seats"), lambda key, seat: (f"s{key}", seat))
        New.bookings.move_from(ctx, Table[int, Seat]("holds"), lambda key, seat: (key, seat))
        ctx.clear("drafts")

    group = upgrade(migrate)
    group.advance(timedelta(seconds=1))
    assert [group.call(New.find, show) for show in "ab"] == [["'s7'", "7"]] * 2
    # Two routing keys, with a row and an index entry in each of two tables.
    assert sum(key.startswith(b"\xfe\x01") for key in group.store) == 8 * ROWS


def test_a_move_fails_rather_than_overwrite_a_row() -> None:
    with pytest.raises(ValueError, match=r"row 1 of the table `seats`.*already has the key 'same'"):
        upgrade(lambda ctx: New.seats.move_from(ctx, Old.seats, lambda _, seat: ("same", seat)))


def test_converting_a_table_whose_key_has_changed_names_the_remedy() -> None:
    with pytest.raises(TypeError, match=r"stored key.*`move_from`"):
        upgrade(lambda ctx: New.seats.convert(ctx, Seat, lambda seat: seat))
