"""The bounds of a table's scans and pages."""

from typing import Any

import pytest

from machine import Bound, Probe
from quorate.typed import Context, Machine, QueryContext, Table, command, query
from quorate.typed.testing import Harness, _Store


class Log(Machine):
    numbers = Table[int, int]("numbers")
    words = Table[str, int]("words")

    @command
    def fill(self, ctx: Context, count: int, words: list[str]) -> None:
        for number in range(-count, count):
            self.numbers.put(ctx, number, 0)
        for word in words:
            self.words.put(ctx, word, 0)

    @query
    def keys(self, ctx: QueryContext, table: str, options: dict[str, Any]) -> list[Any]:
        keys = [key for key, _ in getattr(self, table).items(ctx, **options)]
        assert keys == [row.key for row in getattr(self, table).page(ctx, **options).rows]
        return keys


@pytest.mark.parametrize(
    ("table", "options", "keys"),
    [
        ("numbers", {"gt": 0}, [1, 2]),
        ("numbers", {"gte": -1, "lt": 1}, [-1, 0]),
        ("numbers", {"gt": -3, "gte": -3, "lt": 2, "lte": 0, "reverse": True}, [0, -1, -2]),
        ("numbers", {"gt": 1, "lt": 0}, []),
        ("words", {"gt": ""}, ["a", "a\0", "ab", "b"]),
        ("words", {"gt": "a", "lte": "ab"}, ["a\0", "ab"]),
        ("words", {"lte": "a"}, ["", "a"]),
        ("words", {"gte": "a" * 5000}, ["ab", "b"]),
        ("words", {"lt": "a" * 5000, "reverse": True}, ["a\0", "a", ""]),
    ],
)
def test_a_plain_key_is_a_bound(table: str, options: dict[str, Any], keys: list[Any]) -> None:
    group = Harness(Log)
    group.call(Log.fill, 3, ["", "a", "a\0", "ab", "b"])
    assert group.call(Log.keys, table, options) == keys


def test_a_bound_of_the_wrong_type_is_explained() -> None:
    with pytest.raises(TypeError, match="invalid key '1' for the table `numbers`: expected an integer"):
        Harness(Log).call(Log.keys, "numbers", {"lt": "1"})


def test_a_scan_starts_at_its_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    group, fetched, scan = Harness(Log), [], _Store.scan
    group.call(Log.fill, 500, [])

    def counting_scan(*arguments: Any) -> Any:
        fetched.extend(pairs := scan(*arguments))
        return pairs

    monkeypatch.setattr(_Store, "scan", counting_scan)
    assert group.call(Log.keys, "numbers", {"gt": 498}) == [499]
    assert len(fetched) == 2


def test_a_cursor_does_not_widen_the_bounds() -> None:
    group = Harness(Probe)
    for name in "abc":
        group.call(Probe.fill, "r", name, 0, 2, "v")
    for reverse, keys in ((False, [("b", 0), ("b", 1)]), (True, [("b", 1), ("b", 0)])):
        outside = group.call(Probe.list_rows, "r", reverse=reverse, limit=1).next
        page = group.call(Probe.list_rows, "r", reverse=reverse, after=outside, gt=Bound("a"), lt=Bound("c", 0))
        assert ([row.key for row in page.rows], page.next) == (keys, None)


def test_a_key_of_the_maximum_length_is_a_bound() -> None:
    group, name = Harness(Probe), "a" * 4072
    group.call(Probe.fill, "r", name, 255, 2, "v")
    assert [row.key[1] for row in group.call(Probe.list_rows, "r", gt=Bound(name, 255)).rows] == [256]
    assert [row.key[1] for row in group.call(Probe.list_rows, "r", lte=Bound(name, 255)).rows] == [255]
