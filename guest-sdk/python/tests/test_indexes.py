"""Declaring, writing and reading indexes. Each needless `type: ignore` fails mypy, so those also test the hints."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from machine import Color, Order, Probe
from quorate.typed import (
    Context,
    Duplicate,
    Index,
    IndexKeyTooLong,
    InvalidArguments,
    Machine,
    QueryContext,
    Rejection,
    Row,
    Table,
    Uint64,
    UniqueIndex,
    command,
    query,
)
from quorate.typed._entries import Layout, fields_of
from quorate.typed._index_state import STATE_KEY, State
from quorate.typed._machine import Dispatcher
from quorate.typed.testing import Harness, _Store

VECTORS = json.loads((Path(__file__).parents[3] / "tests/typed/indexes.json").read_bytes())


def layout_of(vector: dict[str, Any]) -> Layout:
    types = {field["name"]: field["type"] for field in vector["fields"]}
    return Layout(vector.get("table", "t"), vector.get("name", "i"), vector.get("unique", True), types)


@pytest.mark.parametrize("vector", VECTORS["entries"], ids=lambda vector: vector["row"])
def test_entry_vectors(vector: dict[str, Any]) -> None:
    entry = layout_of(vector).entry(b"route", b"key", fields_of(vector["row"].encode()))
    values = vector["values"]
    assert entry == (values and b"route\0t\0\x01i\0\x01" + bytes.fromhex(values))


@pytest.mark.parametrize("vector", VECTORS["states"])
def test_state_vectors(vector: dict[str, Any]) -> None:
    built = {layout_of(index).signature: index["built"] for index in reversed(vector["indexes"])}
    state = State(bytes.fromhex(vector["cursor"]), built)
    assert state.encode().hex() == vector["state"]
    assert State.decode(bytes.fromhex(vector["state"])) == state


def test_the_first_put_writes_the_state_and_the_specified_keys() -> None:
    group, route, key = Harness(Probe), b"\xfe\x01r\0\x01", b"\x01\x80\0\0\0\0\0\0\x07"
    group.call(Probe.delete_order, "r", 7)
    assert group.store == {}
    group.call(Probe.put_order, "r", 7, Order("a", 7, True, "c"))
    assert group.store == {
        route + b"\0orders\0\x01byCode\0\x01\x02c\0\x01": key,
        route + b"\0orders\0\x01byPaid\0\x01\x04\x01" + key: key,
        route + b"\0orders\0\x01byStatus\0\x01\x02a\0\x01" + key + key: key,
        route + b"\x01orders\0\x01" + key: b'{"status":"a","total":"7","paid":true,"code":"c"}',
        STATE_KEY: bytes.fromhex(VECTORS["states"][0]["state"]),
    }


def test_the_description_lists_indexes_and_their_rejections(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate.typed._machine.REJECTIONS", [Duplicate])
    description = json.loads(Probe._quorate_dispatcher().run_query(b'{"method":"$describe"}'))
    assert description["tables"]["orders"]["indexes"] == {
        index["name"]: {"fields": index["fields"], "unique": index["unique"]}
        for index in VECTORS["states"][0]["indexes"]
    }
    assert "indexes" not in description["tables"]["rows"]
    assert {code: each["data"]["required"] for code, each in description["rejections"].items()} == {
        "DUPLICATE": ["table", "index"],
        "INDEX_KEY_TOO_LONG": ["table", "index"],
        "INDEX_BUILDING": ["table", "index"],
        "INDEX_VIOLATED": ["table", "index", "key"],
    }
    assert all(each["description"] for each in description["rejections"].values())
    assert b"DUPLICATE" not in Machine._quorate_dispatcher().run_query(b'{"method":"$describe"}')


def test_only_a_machine_with_an_index_reserves_the_codes() -> None:
    class Twice(Rejection, code="DUPLICATE"): ...

    assert b"DUPLICATE" in Dispatcher(Machine, [Twice]).run_query(b'{"method":"$describe"}')
    with pytest.raises(TypeError, match="Twice: the index `byCode` of the table `orders` reserves the code DUPLICATE"):
        Dispatcher(Probe, [Twice])


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("i = Index('i', t, lambda r: r.missing)", "the row has no field `missing`; select from text, "),
        *(
            (f"i = Index('i', t, lambda r: r.{field})", f"the field `{field}` cannot be indexed; use str")
            for field in ("float", "decimal", "bytes", "list", "map")
        ),
        ("i = Index('i', t, lambda r: (r.text, r.text))", "the field `text` is repeated"),
        ("i = Index('i', t, lambda r: ())", "it has 0 fields; select 1 to 8"),
        ("i = Index('i', t, lambda r: tuple(getattr(r, n) for n in 'abcdefghi'))", "it has 9 fields"),
        *(
            (f"i = Index('i', t, {selector})", "select top-level fields unchanged")
            for selector in (
                "'text'",
                "lambda r: r.text.lower()",
                "lambda r: r.text or 'none'",
                "lambda r: r.text if r.flag is None else r.color",
            )
        ),
        ("i = Index('_i', t, lambda r: r.text)", "invalid name '_i'"),
        ("i = Index('i', t, lambda r: r.text); j = Index('i', t, lambda r: r.flag)", "the name is already in use"),
        ("; ".join(f"i{n} = Index('i{n}', t, lambda r: r.text)" for n in range(9)), "a table can have at most 8"),
        ("i = Index('i', t, lambda r: r.text); t = Table[str, int]('t')", "its table is not a class attribute"),
        ("t = Table[str, int]('t'); i = Index('i', t, lambda r: r)", "only fields can be indexed"),
    ],
)
def test_a_mistake_in_an_index_is_explained(body: str, message: str) -> None:
    scope: dict[str, Any] = {}
    header = "from quorate.typed import *\nfrom machine import Values\nclass M(Machine):\n t = Table[str, Values]('t')"
    with pytest.raises(TypeError, match=r"the index `\w+` of the table `t`: " + re.escape(message)):
        exec(f"{header}\n {body}", scope)
        Harness(scope["M"])


@dataclass
class Lot:
    color: Color
    made: datetime
    serial: Uint64


class Shop(Probe):
    lots = Table[str, Lot]("lots")
    by_batch = UniqueIndex("byBatch", lots, lambda lot: (lot.color, lot.made))
    by_serial = Index("bySerial", lots, lambda lot: lot.serial)

    @command
    def perform(self, ctx: Context) -> None:
        ACTIONS.pop()(ctx)

    @query
    def wrong_value(self, ctx: QueryContext) -> None:
        self.by_code.get(ctx, None)  # type: ignore[arg-type]

    @query
    def too_few_values(self, ctx: QueryContext) -> None:
        self.by_batch.get(ctx, (Color.RED,))  # type: ignore[arg-type]

    @query
    def wrong_bound(self, ctx: QueryContext) -> None:
        self.by_serial.items(ctx, gt="1")  # type: ignore[arg-type]

    @query
    def undeclared(self, ctx: QueryContext) -> None:
        Index("other", self.lots, lambda lot: lot.other).page(ctx)  # type: ignore[attr-defined]


ACTIONS: list[Callable[[Context], None]] = []


def perform(action: Callable[[Context], None]) -> None:
    """Runs a function as a command."""
    ACTIONS.append(action)
    Harness(Shop).call(Shop.perform)
    assert not ACTIONS


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (Shop.wrong_value, "invalid values None for the index `byCode` of the table `orders`: expected a string"),
        (Shop.too_few_values, "expected 2 key parts, not 1"),
        (Shop.wrong_bound, "expected an integer from 0"),
        (Shop.undeclared, "declare the index `other` of the table `lots` as a class attribute"),
    ],
)
def test_a_mistake_in_a_lookup_is_explained(method: Any, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        Harness(Shop).call(method)


def test_lookups_take_native_values() -> None:
    noon, hour = datetime(2026, 1, 1, 12, tzinfo=UTC), timedelta(hours=1)
    lots = {
        "a": Lot(Color.RED, noon + hour, 2**64 - 1),
        "b": Lot(Color.RED, noon, 2**63),
        "c": Lot(Color.DARK_GREEN, noon, 2**63 - 1),
    }

    def action(ctx: Context) -> None:
        for key, lot in lots.items():
            Shop.lots.put(ctx, key, lot)
        assert Shop.by_batch.get(ctx, (Color.RED, noon.astimezone(timezone(hour)))) == Row("b", lots["b"])
        assert Shop.by_batch.get(ctx, (Color.RED, noon - hour)) is None
        assert [key for key, _ in Shop.by_batch.items(ctx, gte=(Color.RED,))] == ["b", "a"]
        assert [key for key, _ in Shop.by_serial.items(ctx, lt=2**64 - 1)] == ["c", "b"]

    perform(action)


def test_a_loop_may_change_any_row() -> None:
    def action(ctx: Context) -> None:
        for id in range(150):
            Shop.orders.put(ctx, id, Order("open", id, False))
        visited = []
        for id, order in Shop.by_status.items(ctx, prefix=("open",)):
            visited.append((id, order.paid))
            assert len(visited) < 150
            Shop.orders.put(ctx, id, replace(order, total=id + 1000))
            if id == 0:
                Shop.orders.delete(ctx, 1)
                Shop.orders.put(ctx, 2, Order("closed", 2, False))
                Shop.orders.put(ctx, 3, Order("open", 3, True))
        assert visited == [(id, id == 3) for id in (0, *range(3, 150))]

    perform(action)


def test_an_entry_may_have_exactly_the_maximum_length() -> None:
    group, code = Harness(Probe), "c" * 4071
    for id, last in enumerate("ab"):
        group.call(Probe.put_order, "r", id, Order("", 0, False, code[1:] + last))
    assert max(map(len, group.store)) == 4096
    assert group.call(Probe.order_by_code, "r", code[1:] + "a") is not None
    with pytest.raises(IndexKeyTooLong) as caught:
        group.call(Probe.put_order, "r", 2, Order("", 0, False, code + "c"))
    assert (caught.value.table, caught.value.index) == ("orders", "byCode")
    assert group.call(Probe.order_by_code, "r", code + "c") is None
    assert group.call(Probe.orders_by_status, "r", status=code * 2).rows == []


def test_a_page_ends_early_by_the_size_of_its_rows() -> None:
    group = Harness(Probe)
    for id in range(20):
        group.call(Probe.put_order, "r", id, Order("s" * 4000, id, True))
    first = group.call(Probe.orders_by_paid, "r", True)
    second = group.call(Probe.orders_by_paid, "r", True, first.next)
    assert (len(first.rows), first.next) == (16, "BAEBgAAAAAAAAA8=")
    assert ([row.key for row in second.rows], second.next) == ([16, 17, 18, 19], None)


@pytest.mark.parametrize(("field", "value"), [("after", "!"), ("after", "AAAA" * 1400), ("limit", 0), ("limit", 1001)])
def test_an_invalid_page_is_rejected(field: str, value: Any) -> None:
    with pytest.raises(InvalidArguments) as caught:
        Harness(Probe).call(Probe.orders_by_paid, "r", True, **{field: value})
    assert caught.value.field == field


def test_a_call_reads_the_state_once_and_only_for_indexed_tables(monkeypatch: pytest.MonkeyPatch) -> None:
    group, reads = Harness(Probe), []

    def get(store: _Store, key: bytes) -> bytes | None:
        reads.append(key)
        return dict.get(store, key)

    monkeypatch.setattr(_Store, "get", get)
    group.call(Probe.fill, "r", "a", 0, 3, "v")
    assert reads == []
    for calls in (1, 2):
        group.call(Probe.fill_orders, "r", 0, 3)
        assert reads.count(STATE_KEY) == calls
