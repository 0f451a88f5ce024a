"""Messages. The conformance suite runs a store machine as a component."""

import runpy
import sys
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from quorate.memory import Context, MemoryMachine, Rejection
from quorate.messages import Answer, Outcome, send

HOST = sys.modules["quorate._host"]


def test_send_names_the_missing_import(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(HOST, "_host", MagicMock())
    with pytest.raises(RuntimeError, match=r'imports = \["outbox"\]'):
        send(origin="", to="bank", command="credit")


@pytest.mark.parametrize("invalid", [{"to": b"a"}, {"to": "\ud800"}, {"origin": None}, {"command": None}, {"tag": [1]}])
def test_only_valid_fields_reach_the_bindings(monkeypatch: pytest.MonkeyPatch, invalid: dict[str, Any]) -> None:
    outbox = MagicMock()
    monkeypatch.setattr(HOST, "_outbox", outbox)
    valid: dict[str, Any] = {"origin": "zoë", "to": "bank", "command": "credit", "tag": 0}
    send(**valid)
    with pytest.raises((TypeError, ValueError)):
        send(**valid | invalid)
    outbox.send.assert_called_once_with("zoë".encode(), "bank", b"", b"credit", b"0")


class Sender(MemoryMachine):
    def answered(self, context: Context, answer: Answer) -> Rejection | None:
        self.last = answer
        return Rejection() if answer.outcome.is_not_applied else None


def test_a_memory_machine_receives_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "machine", SimpleNamespace(__name__=__name__, Sender=Sender))
    monkeypatch.setitem(sys.modules, "componentize_py_types", SimpleNamespace(Err=Exception))
    component = runpy.run_module("quorate.component")
    answered = component["Answers"]().answered
    answered(1, 2, 3, b"ada", b"tag", Outcome.REPLY, b"ok")
    assert component["_machine"].last == Answer(origin=b"ada", tag=b"tag", outcome=Outcome.REPLY, payload=b"ok")
    with pytest.raises(TypeError, match="returned instead of raised"):
        answered(1, 2, 3, b"ada", b"tag", Outcome.TRAPPED, b"")
