"""Whatever a call stores must remain readable."""

from dataclasses import dataclass, field, make_dataclass
from datetime import timedelta
from typing import Any

import pytest

from machine import Probe
from quorate.typed import Context, Machine, Migration, ScheduledContext, Table, command, scheduled
from quorate.typed.testing import Harness

SECOND = timedelta(seconds=1)


def test_paging_continues_after_a_key_of_the_maximum_length() -> None:
    group = Harness(Probe)
    group.call(Probe.fill, "r", "a" * 4072, 255, 2, "v")
    assert [len(key) for key in group.store] == [4096, 4096]
    first = group.call(Probe.list_rows, "r", limit=1)
    second = group.call(Probe.list_rows, "r", after=first.next)
    assert [row.key[1] for row in first.rows + second.rows] == [255, 256]


def test_a_call_with_an_id_of_the_maximum_length_runs() -> None:
    group, id = Harness(Probe), "a" * 4081
    group.call(Probe.plan, "r", id, group.time + SECOND)
    assert max(map(len, group.store)) == 4096
    group.upgrade(FewerArguments)
    group.advance(SECOND)
    assert group.logs == ["INFO ran"]


class FewerArguments(Machine):
    state_version = Probe.state_version

    @scheduled
    def run(self, ctx: ScheduledContext) -> None:
        ctx.info("ran")


def test_a_pending_call_may_have_a_removed_argument() -> None:
    group = Harness(Probe)
    group.call(Probe.plan, "r", "a", group.time + SECOND)
    group.upgrade(FewerArguments)
    group.advance(SECOND)
    assert group.logs == ["INFO ran"]


@dataclass
class Account:
    balance: int

    def __post_init__(self) -> None:
        if self.balance < 0:
            raise ValueError("overdrawn")


@dataclass
class Branch:
    children: list["Branch"]
    account: Account | None


def branch(balance: int) -> Branch:
    account = Account(0)
    account.balance = balance
    return Branch([], account)


class Bank(Machine):
    branches = Table[str, Branch]("branches")

    @command
    def save(self, ctx: Context, balance: int) -> None:
        self.branches.put(ctx, "a", branch(balance))

    @command
    def plan(self, ctx: Context, balance: int) -> None:
        ctx.schedule("a", ctx.time, self.audit, branch(balance))

    @scheduled
    def audit(self, ctx: ScheduledContext, branch: Branch) -> None: ...


class Overdrawn(Bank):
    state_version = 1

    def migrate(self, ctx: Migration) -> None:
        self.branches.convert(ctx, Branch, lambda _: branch(-1))


def test_a_value_that_fails_its_own_check_is_not_stored() -> None:
    group = Harness(Bank)
    for method in (Bank.save, Bank.plan):
        group.call(method, 1)
        with pytest.raises(TypeError, match="account: overdrawn"):
            group.call(method, -1)
    with pytest.raises(TypeError, match="account: overdrawn"):
        group.upgrade(Overdrawn)


@pytest.mark.parametrize(
    "default",
    [(1, []), make_dataclass("Frozen", ["tags"], frozen=True)([]), make_dataclass("Plain", ["n"], eq=False)(0)],
)
def test_a_mutable_default_is_refused(default: object) -> None:
    @dataclass
    class Row:
        constant: tuple[int, str] = (1, "a")
        shared: Any = field(default=default)

    class Rows(Machine):
        rows = Table[str, Row]("rows")

    with pytest.raises(TypeError, match=r"Row\.shared: .*default_factory"):
        Harness(Rows)


@pytest.mark.parametrize("last", [b"\xff", b"\xff" * 4096], ids=["short", "longest"])
def test_adopting_a_whole_store_skips_the_new_rows(last: bytes) -> None:
    keys = [b"a", b"b" * len(last), last]

    class Adopting(Machine):
        state_version = 1
        sizes = Table[int, int]("sizes")

        def migrate(self, ctx: Migration) -> None:
            for index, (key, _) in enumerate(ctx.store.prefix(b"")):
                assert key == keys[index]
                self.sizes.put(ctx, index, len(key))
            assert [key for key, _ in ctx.store.range(reverse=True)] == keys[::-1]
            ctx.store.delete_range(b"")

    group = Harness(Machine)
    group.store = dict.fromkeys(keys, b"")
    group.upgrade(Adopting)
    assert [key[0] for key in group.store] == [0xFE] * 3


def test_a_scan_skips_nothing_if_the_key_limit_is_raised(monkeypatch: pytest.MonkeyPatch) -> None:
    class Listing(Machine):
        state_version = 1

        def migrate(self, ctx: Migration) -> None:
            ctx.info(str([len(key) for key, _ in ctx.store.range(page=1)]))

    monkeypatch.setattr("quorate.typed.testing.KEY_BYTES_MAX", 4097)
    group = Harness(Machine)
    group.store = {b"a" * 4096: b"", b"a" * 4097: b""}
    group.upgrade(Listing)
    assert group.logs == ["INFO [4096, 4097]"]
