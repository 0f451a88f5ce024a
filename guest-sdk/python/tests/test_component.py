"""Calls a typed plugin's exports natively, because a component is slow to build and compile."""

import runpy
import sys
from types import SimpleNamespace
from typing import Any

import pytest

from machine import Probe
from quorate.typed import Context, Machine, Table, command
from quorate.typed._warm_up import warm_up
from quorate.typed.testing import Harness, _Store

HOST = sys.modules["quorate._host"]
HASH = b"\0hashed\xff"


class Err(Exception): ...


class Notes(Machine):
    notes = Table[str, int]("notes")

    @command
    def stamp(self, ctx: Context) -> tuple[int, int, int]:
        self.notes.put(ctx, "a", 1)
        return ctx.index, ctx.ordinal, ctx.time_ms

    @command(routing_key="route")
    def copy(self, ctx: Context, route: str, target: str) -> None:
        self.notes.put(ctx, "a", 1)
        ctx.routing_key = target
        self.notes.put(ctx, "a", 2)


@pytest.fixture
def pairs(monkeypatch: pytest.MonkeyPatch) -> _Store:
    """The store of a hashed group."""
    pairs = _Store()
    shard = SimpleNamespace(key=lambda: None, position=lambda key: HASH + key, bounds=lambda: (b"", None))
    monkeypatch.setattr(HOST, "_store", pairs)
    monkeypatch.setattr(HOST, "_range", shard)
    return pairs


@pytest.fixture
def exports(pairs: _Store, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setitem(sys.modules, "machine", SimpleNamespace(__name__=__name__, Notes=Notes))
    monkeypatch.setitem(sys.modules, "componentize_py_types", SimpleNamespace(Err=Err))
    monkeypatch.setattr("quorate.typed._machine.REJECTIONS", [])
    return runpy.run_module("quorate.component")["Machine"]()


def location(route: bytes) -> bytes:
    return b"\xfe\x01\0\xffhashed\xff" + route + b"\0\x01\x01notes\0\x01\x02a\0\x01"


def test_a_command_gets_its_log_position(exports: Any, pairs: _Store) -> None:
    assert exports.apply(1, 2, 3, b'{"method":"stamp"}') == b"[1,2,3]"
    assert pairs == {location(b""): b"1"}


def test_rows_follow_the_current_routing_key(exports: Any, pairs: _Store) -> None:
    exports.apply(1, 0, 0, b'{"method":"copy","args":{"route":"x","target":"y"}}')
    assert pairs == {location(b"x"): b"1", location(b"y"): b"2"}


def test_a_rejection_is_the_error_of_an_export(exports: Any) -> None:
    with pytest.raises(Err, match="UNKNOWN_METHOD"):
        exports.apply(1, 0, 0, b'{"method":"$describe"}')
    with pytest.raises(Err, match="is a command, not a query"):
        exports.query(b'{"method":"stamp"}')


def test_the_warm_up_leaves_no_trace(pairs: _Store) -> None:
    describe = b'{"method":"$describe"}'
    interfaces, description = dict(vars(HOST)), Harness(Probe).query(describe)
    warm_up()
    assert (vars(HOST), Harness(Probe).query(describe), pairs) == (interfaces, description, {})
