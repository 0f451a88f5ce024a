"""The steps of an index's build, and migrations of indexed tables."""

from dataclasses import dataclass
from datetime import timedelta

import pytest

from quorate.store import Context as RawContext
from quorate.store import Rejection
from quorate.typed import (
    Context,
    Duplicate,
    Index,
    IndexBuilding,
    IndexViolated,
    Int64,
    InvalidArguments,
    Machine,
    Migration,
    QueryContext,
    ScheduledContext,
    Table,
    UniqueIndex,
    command,
    query,
    scheduled,
)
from quorate.typed._index_state import STATE_KEY, State
from quorate.typed._keys import STORE
from quorate.typed.testing import Harness

STEP, SECOND = timedelta(milliseconds=10), timedelta(seconds=1)
ROUTE = b"\xfe\x01r\0\x01"


@dataclass
class User:
    name: str
    age: int


class Plain(Machine):
    users = Table[tuple[str, Int64], User]("users")
    zones = Table[int, int]("zones")

    @command(routing_key="route")
    def fill(self, ctx: Context, route: str, ids: list[int], name: str = "n{}", team: str = "") -> None:
        for id in ids:
            self.users.put(ctx, (team, id), User(name.format(id), id))

    @command(routing_key="route")
    def remove(self, ctx: Context, route: str, id: int) -> None:
        self.users.delete(ctx, ("", id))

    @command(routing_key="route")
    def fill_others(self, ctx: Context, route: str) -> None:
        for id in range(300):
            self.zones.put(ctx, id, 0)
            ctx.schedule(str(id), ctx.time + 3600 * SECOND, self.expire)

    @scheduled
    def expire(self, ctx: ScheduledContext) -> None: ...


class Named(Plain):
    by_name = UniqueIndex("byName", Plain.users, lambda user: user.name)

    @query(routing_key="route")
    def find(self, ctx: QueryContext, route: str, name: str) -> User | None:
        row = self.by_name.get(ctx, name)
        return row.value if row else None


class Aged(Named):
    by_age = Index("byAge", Plain.users, lambda user: user.age)

    @query(routing_key="route")
    def count(self, ctx: QueryContext, route: str) -> int:
        return len(list(self.by_age.items(ctx)))


def cursors(group: Harness) -> list[bytes]:
    """Finishes the build, and returns the cursor after each step but the last."""
    found = []
    while cursor := State.decode(group.store.get(STATE_KEY, b"")).cursor:
        found.append(cursor)
        assert len(found) < 20
        group.advance(STEP)
    return found


def after_user(id: int) -> bytes:
    return ROUTE + b"\x01users\0\x01\x02\0\x01\x01" + (2**63 + id).to_bytes(8) + b"\0"


@pytest.mark.parametrize(
    ("machine", "name", "count", "last_ids"),
    [
        (Named, "n{}", 256, []),
        (Named, "n{}", 257, [255]),
        (Aged, "n{}", 300, [127, 255]),
        (Named, "{:2048}", 70, [31, 63]),
    ],
)
def test_a_step_is_bounded(machine: type[Machine], name: str, count: int, last_ids: list[int]) -> None:
    group = Harness(Plain)
    group.call(Plain.fill, "r", list(range(count)), name)
    group.upgrade(machine)
    assert cursors(group) == [after_user(id) for id in last_ids]
    assert group.call(Named.find, "r", name.format(count - 1)) == User(name.format(count - 1), count - 1)


def test_a_build_skips_pairs_that_it_does_not_need() -> None:
    group = Harness(Named)
    group.call(Plain.fill, "r", list(range(300)))
    group.call(Plain.fill_others, "r")
    group.call(Plain.fill, "s", [0])
    group.upgrade(Aged)
    assert group.call(Named.find, "r", "n1") == User("n1", 1)
    with pytest.raises(IndexBuilding) as caught:
        group.call(Aged.count, "r")
    assert (caught.value.table, caught.value.index) == ("users", "byAge")
    assert cursors(group) == [
        ROUTE + b"\0users\0\x01byName\0\x01\xff",
        after_user(255),
        ROUTE + b"\x01zones\0\x01\xff",
        ROUTE + b"\x02\xff",
    ]
    assert [group.call(Aged.count, route) for route in "rs"] == [300, 1]


def test_an_upgrade_with_the_same_indexes_continues_the_build() -> None:
    group = Harness(Plain)
    group.call(Plain.fill, "a", [0])
    group.call(Plain.fill, "r", list(range(600)))
    group.upgrade(Named)
    assert group.call(Named.find, "a", "n0") == User("n0", 0)
    group.upgrade(Named)
    assert cursors(group) == [after_user(510)]
    group.upgrade(Named)
    assert cursors(group) == []


def test_a_build_continues_after_a_key_of_the_maximum_length() -> None:
    group = Harness(Plain)
    group.call(Plain.fill, "r", list(range(257)), team="t" * 4071)
    group.upgrade(Named)
    assert [len(cursor) for cursor in cursors(group)] == [4097]
    assert group.call(Named.find, "r", "n256") == User("n256", 256)


def test_a_violation_names_its_row_until_the_row_is_repaired() -> None:
    group = Harness(Plain)
    group.call(Plain.fill, "r", [1, 2, 3], "same")
    group.call(Plain.fill, "r", [4], "long" * 1024)
    group.upgrade(Aged)
    assert [line[:4] for line in group.logs] == ["WARN"]
    assert (group.call(Aged.count, "r"), group.call(Named.find, "other", "same")) == (4, None)

    def violating_key() -> str:
        with pytest.raises(IndexViolated) as caught:
            group.call(Named.find, "r", "any")
        return caught.value.key

    assert violating_key() == '["","2"]'
    group.call(Plain.fill, "r", [2], "other")
    assert violating_key() == '["","3"]'
    with pytest.raises(Duplicate):
        group.call(Plain.fill, "r", [5], "same")
    group.call(Plain.remove, "r", 1)
    group.call(Plain.fill, "r", [3], "same")
    assert violating_key() == '["","4"]'
    group.call(Plain.remove, "r", 4)
    assert group.call(Named.find, "r", "same") == User("same", 3)


def test_a_build_passes_more_violations_than_one_step_scans() -> None:
    group = Harness(Plain)
    group.call(Plain.fill, "r", list(range(600)), "same")
    group.upgrade(Named)
    group.advance(SECOND)
    group.upgrade(Aged)
    assert cursors(group)[0] == ROUTE + b"\0users\0\x01byName\0\x01\xff\xff"
    assert group.call(Aged.count, "r") == 600


def test_an_invalid_cursor_is_rejected_during_a_build() -> None:
    class Paged(Named):
        @query(routing_key="route")
        def page(self, ctx: QueryContext, route: str, after: str) -> None:
            self.by_name.page(ctx, after)

    group = Harness(Plain)
    group.call(Plain.fill, "r", list(range(300)))
    group.upgrade(Paged)
    with pytest.raises(IndexBuilding):
        group.call(Paged.page, "r", "AmEAAQ==")
    with pytest.raises(InvalidArguments):
        group.call(Paged.page, "r", "?")


class Renamed(Aged):
    state_version = 1

    def migrate(self, ctx: Migration) -> None:
        self.users.convert(ctx, User, lambda old: User(old.name.upper(), old.age))
        self.users.delete(ctx.under("s"), ("", 0))
        ctx.info(str(ctx.routing_keys()))


@pytest.mark.parametrize("previous", [Plain, Named, Aged])
def test_a_migration_maintains_indexes(previous: type[Machine]) -> None:
    group, expected = Harness(previous), Harness(Renamed)
    group.call(Plain.fill, "r", list(range(300)))
    group.call(Plain.fill, "s", [0])
    group.upgrade(Renamed)
    group.advance(SECOND)
    expected.call(Plain.fill, "r", list(range(300)), "N{}")
    assert group.store == expected.store
    assert group.logs == ["INFO ['r']"]


def test_a_route_with_only_entries_is_not_listed() -> None:
    class Listing(Plain):
        state_version = 1

        def migrate(self, ctx: Migration) -> None:
            self.users.delete(ctx.under("s"), ("", 0))
            ctx.info(str(ctx.routing_keys()))

    group = Harness(Named)
    group.call(Plain.fill, "r", list(range(300)))
    for route in "st":
        group.call(Plain.fill, route, [0])
    group.upgrade(Listing)
    assert any(key.startswith(b"\xfe\x01s") for key in group.store)
    assert group.logs == ["INFO ['r', 't']"]


def test_a_migration_that_makes_a_duplicate_fails_the_upgrade() -> None:
    group = Harness(Named)
    group.call(Plain.fill, "r", [1], "a")
    group.call(Plain.fill, "r", [2], "A")
    before = dict(group.store)
    with pytest.raises(Duplicate, match="the index `byName` of the table `users`"):
        group.upgrade(Renamed)
    group.call(Plain.fill, "r", [2], "A")
    assert group.store == before


def test_a_slice_with_a_truncated_state_is_refused() -> None:
    group, context = Harness(Named), RawContext(0, 0, 0)
    group.call(Plain.fill, "r", [1])
    with group._transaction(None):
        _, data = group._dispatcher.release(context, STORE, b"", 1)
        assert data.endswith(b"\xff" * 4 + group.store[STATE_KEY])
        for cut in (1, 2):
            with pytest.raises(Rejection, match="truncated"):
                group._dispatcher.adopt(context, STORE, data[:-cut])


def test_a_slice_of_built_indexes_restarts_the_build_of_its_target() -> None:
    source, target, context = Harness(Named), Harness(Plain), RawContext(0, 0, 0)
    source.call(Plain.fill, "s", [0])
    target.call(Plain.fill, "r", list(range(300)))
    target.upgrade(Named)
    assert State.decode(target.store[STATE_KEY]).cursor == after_user(255)
    with source._transaction(None):
        _, data = source._dispatcher.release(context, STORE, b"", 1)
    with target._transaction(None):
        target._dispatcher.adopt(context, STORE, data)
    assert cursors(target)[0] == b"\xfe\x01"
    assert target.call(Named.find, "s", "n0") == User("n0", 0)
