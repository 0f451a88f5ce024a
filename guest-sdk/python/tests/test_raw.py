"""Diagnostics of the untyped SDK."""

import sys
from typing import Any
from unittest.mock import MagicMock

import pytest

from quorate import Context
from quorate.memory import MemoryMachine


@pytest.fixture(autouse=True)
def host(monkeypatch: pytest.MonkeyPatch) -> MagicMock:
    host = MagicMock()
    monkeypatch.setattr(sys.modules["quorate._host"], "_host", host)
    return host


class Forgetful(MemoryMachine): ...


class Stateless(MemoryMachine):
    def save(self) -> bytes:
        return b""


@pytest.mark.parametrize(("machine", "warns"), [(Forgetful(), True), (Stateless(), False)])
def test_the_default_save_warns(host: MagicMock, machine: Any, warns: bool) -> None:
    machine._write()
    assert ("does not define `save`" in str(host.log.call_args)) == warns


def test_caller_names_the_missing_import() -> None:
    with pytest.raises(RuntimeError, match=r'imports = \["caller"\]'):
        Context(1, 0, 0).caller()


@pytest.mark.parametrize(
    ("method", "args"), [("set_timer", (0, 1.5)), ("cancel_timer", (-1,)), ("emit", (b"a",)), ("emit", ("\ud800",))]
)
def test_invalid_arguments_do_not_reach_the_bindings(method: str, args: tuple[object, ...]) -> None:
    with pytest.raises((TypeError, ValueError)):
        getattr(Context(1, 0, 0), method)(*args)


def test_set_event_key_needs_its_import(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(RuntimeError, match=r'imports = \["event-key"\]'):
        Context(1, 0, 0).set_event_key("zoë")
    interface = MagicMock()
    monkeypatch.setattr(sys.modules["quorate._host"], "_event_key", interface)
    Context(1, 0, 0).set_event_key("zoë")
    interface.set.assert_called_once_with("zoë".encode())
