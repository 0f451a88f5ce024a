"""Tables, schedules and migrations in the test harness."""

from dataclasses import dataclass
from datetime import timedelta

import pytest

from machine import Added, Color, Entry, Negative, Probe, Ran, Refused
from quorate.typed import Caller, Context, Event, Int64, Machine, Migration, QueryContext, Table, command, query
from quorate.typed.testing import Harness

SECOND = timedelta(seconds=1)


def test_a_rejection_is_rolled_back() -> None:
    group = Harness(Probe)
    with pytest.raises(Negative, match="would be negative") as caught:
        group.call(Probe.add, "a", -1)
    assert caught.value.total == -1
    assert group.call(Probe.add, "a", 2) == 2
    assert group.events(Probe.added) == [Added("a", 2)]


def test_a_scheduled_call_sets_the_key_of_its_events() -> None:
    group = Harness(Probe)
    group.call(Probe.add, "a", 1)
    group.call(Probe.plan, "zoë", "a", group.time)
    assert group._event_keys == []
    group.advance(SECOND)
    assert group._event_keys == ["zoë".encode()]


def test_each_command_sets_the_key_of_its_events_once() -> None:
    class Bells(Machine):
        rang = Event[int]("rang")

        @command(routing_key="room")
        def ring(self, ctx: Context, room: str) -> None:
            ctx.emit(self.rang, 1)
            ctx.emit(self.rang, 2)

    group = Harness(Bells)
    group.call(Bells.ring, "ada")
    group.call(Bells.ring, "ada")
    assert group._event_keys == [b"ada", b"ada"]


def test_the_caller_can_be_set() -> None:
    group = Harness(Probe)
    assert group.call(Probe.whoami) is None
    group.caller = Caller("shop", "web", "write")
    assert group.call(Probe.sign) == group.caller


class Stock(Machine):
    lots = Table[tuple[Color, Int64], int]("lots")

    @command
    def drain(self, ctx: Context, numbers: list[Int64]) -> list[Int64]:
        for number in numbers:
            for color in Color:
                self.lots.put(ctx, (color, number), 0)
        drained = []
        for key, _ in self.lots.items(ctx, prefix=(Color.RED,), reverse=True):
            self.lots.delete(ctx, key)
            drained.append(key[1])
        return drained


def test_iteration_is_ordered_and_allows_deletion() -> None:
    group, numbers = Harness(Stock), [-(2**63), *range(-150, 150), 2**63 - 1]
    assert group.call(Stock.drain, numbers) == numbers[::-1]
    assert len(group.store) == len(numbers)


def test_a_call_runs_exactly_when_it_is_due() -> None:
    group = Harness(Probe)
    for id in "ab":
        group.call(Probe.plan, "r", id, group.time + SECOND)
    group.call(Probe.cancel, "r", "b")
    group.advance(0.999 * SECOND)
    assert group.events(Probe.ran) == []
    group.advance(0.001 * SECOND)
    assert group.events(Probe.ran) == [Ran("a", 1)]
    group.advance(SECOND)
    assert len(group.store) == 1


@pytest.mark.parametrize(("failure", "error", "warnings"), [("reject", Refused, 2), ("trap", RuntimeError, 0)])
def test_a_failed_call_is_raised_and_retried(failure: str, error: type[Exception], warnings: int) -> None:
    group = Harness(Probe)
    start = group.time
    group.call(Probe.plan, "r", "a", start + SECOND, failure)
    for seconds in (1, 2):
        with pytest.raises(error):
            group.advance(60 * SECOND)
        assert group.time == start + seconds * SECOND
    group.advance(2 * SECOND)
    assert [row.key for row in group.call(Probe.list_rows, "r").rows] == [("a", 3)]
    assert sum(line.startswith("WARN the scheduled call 'a'") for line in group.logs) == warnings


@dataclass
class Measured:
    length: int


class Changed(Machine):
    state_version = 1
    rows = Table[tuple[str, int], Measured]("rows")

    @query(routing_key="route")
    def lengths(self, ctx: QueryContext, route: str) -> list[int]:
        return [row.length for _, row in self.rows.items(ctx)]


class Migrated(Changed):
    state_version = 2

    def migrate(self, ctx: Migration) -> None:
        self.rows.convert(ctx, Entry, lambda old: Measured(len(old.value)))
        for key, value in ctx.store.range(end=b"\xfe"):
            self.rows.put(ctx.under("adopted"), (key.decode(), 0), Measured(int(value)))
            ctx.store.delete(key)
        ctx.info(f"{ctx.from_version} {ctx.routing_keys()}")


def test_an_outdated_row_is_named_until_it_is_migrated() -> None:
    group = Harness(Probe)
    for route in ("r", "rr"):
        group.call(Probe.fill, route, "a", 0, 150, route)
    group.upgrade(Changed)
    with pytest.raises(TypeError, match=r"\('a', 0\) of the table `rows`.*length: missing.*`migrate`"):
        group.call(Changed.lengths, "r")

    group.store[b"raw"] = b"not a number"
    with pytest.raises(ValueError, match="not a number"):
        group.upgrade(Migrated)
    group.store[b"raw"] = b"7"
    group.upgrade(Migrated)
    assert [group.call(Migrated.lengths, route) for route in ("r", "rr", "adopted")] == [[1] * 150, [2] * 150, [7]]
    assert group.logs == ["INFO 1 ['adopted', 'r', 'rr']"]
    with pytest.raises(Exception, match="state version 2 to 1; define `migrate`"):
        group.upgrade(Changed)


def test_a_stored_row_may_have_unknown_fields() -> None:
    group = Harness(Probe)
    group.call(Probe.fill, "r", "a", 0, 1, "v")
    group.store = dict.fromkeys(group.store, b'{"value":"v","removed":1}')
    assert group.call(Probe.get, "r", "a", 0) == Entry("v")
