"""Resharding. The conformance suite covers the component's exports, through the typed probe."""

import importlib
import runpy
import sys
from io import BytesIO
from pathlib import Path
from types import SimpleNamespace

import pytest

from quorate import Context, Rejection, typed
from quorate.store import Store
from quorate.typed._machine import Dispatcher
from quorate.typed.testing import _Store

NOTES = runpy.run_path(str(Path(__file__).parents[3] / "examples/plugins/python/notes/machine.py"))["Notes"]()
KEYS = [b"", b"\0", b"a", b"a\0", b"a\0\x01", b"\xff\xff"]
CALL = Context(0, 0, 0), Store()


@pytest.fixture
def group(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    group = SimpleNamespace(pairs=_Store(), key=None, end=None)
    interface = SimpleNamespace(key=lambda: group.key, position=bytes, bounds=lambda: (b"", group.end))
    monkeypatch.setattr(sys.modules["quorate._host"], "_store", group.pairs)
    monkeypatch.setattr(sys.modules["quorate._host"], "_range", interface)
    return group


def test_each_slice_has_one_whole_position_of_all_spaces(group: SimpleNamespace) -> None:
    for group.key in KEYS * 2:
        NOTES.apply(*CALL, b"note")
    before, slices = dict(group.pairs), []
    for remaining, key in reversed(list(enumerate(KEYS))):
        group.end, data = NOTES.release(*CALL, b"", 1)
        assert (group.end, len(group.pairs)) == (key, 3 * remaining)
        slices.append(data)
    for data in slices:
        NOTES.adopt(*CALL, data)
    assert group.pairs == before
    for length in range(len(data)):
        with pytest.raises(Rejection, match="truncated"):
            NOTES.adopt(*CALL, data[:length])


def test_a_memory_machine_reshards(group: SimpleNamespace, monkeypatch: pytest.MonkeyPatch) -> None:
    """Calls the component's exports natively, because a component is slow to build and compile."""
    monkeypatch.setitem(sys.modules, "machine", importlib.import_module("registers"))
    monkeypatch.setitem(sys.modules, "componentize_py_types", SimpleNamespace(Err=Exception))
    # Each run of the module creates its own machine.
    source, target = (SimpleNamespace(**runpy.run_module("quorate.component")) for _ in range(2))
    for group.key in KEYS:
        source.Machine().apply(1, 0, 0, b"value" + group.key)
    for group.key in reversed(KEYS):
        stream = BytesIO()
        monkeypatch.setattr(sys.modules["quorate._host"], "_stream", stream)
        assert source.Resharding().release(0, b"", 1) == group.key
        stream.seek(0)
        target.Resharding().adopt(0)
        assert (source.Machine().query(b""), target.Machine().query(b"")) == (b"", b"value" + group.key)


class Plain(typed.Machine):
    @typed.command
    def ping(self, ctx: typed.Context) -> None: ...


def test_a_typed_plugin_without_routing_keys_accepts_any_key_but_does_not_reshard(group: SimpleNamespace) -> None:
    group.key = b"zoe"
    assert Dispatcher(Plain).apply(*CALL, b'{"method": "ping"}') == b"null"
    with pytest.raises(Rejection, match="no method of the plugin has a routing key"):
        Dispatcher(Plain).release(*CALL, b"", 1)
