"""`random` is either seeded or unavailable."""

import importlib
import random
import sys

import pytest

from quorate.typed import _seeding


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("import random", True),
        ("from random import choice", True),
        ("def inner():\n  import random as other", True),
        ("import_module('random')", True),
        ("ctx.random()", False),
        ("import json", False),
    ],
)
def test_a_late_import_is_found(body: str, expected: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    functions: dict[str, object] = {}
    exec(f"def method(ctx):\n {body}", functions)
    monkeypatch.setattr("gc.get_objects", lambda: [functions["method"]])
    assert _seeding.is_imported_late() == expected


def test_a_loaded_module_is_seeded() -> None:
    seed = random.seed
    _seeding.skip_unless_loaded()
    assert random.seed is seed


def test_an_unseeded_module_is_unloaded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "random")
    _seeding.skip_unless_loaded()
    importlib.import_module("random").seed()
    assert "random" not in sys.modules
