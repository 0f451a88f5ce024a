"""`random` is seeded before any plugin can use it."""

import importlib
import random
import sys

import pytest

from quorate.typed import _seeding


def test_a_loaded_module_is_seeded_by_the_toolchain() -> None:
    seed = random.seed
    _seeding.defer_unless_loaded()
    assert random.seed is seed


def test_another_is_seeded_by_its_first_import(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "random")
    monkeypatch.setattr(sys, "meta_path", list(sys.meta_path))
    _seeding.defer_unless_loaded()
    built = importlib.import_module("random")
    state_in_snapshot = built.getstate()
    built.seed()
    assert "random" not in sys.modules
    assert built.getstate() == state_in_snapshot

    late = importlib.import_module("random")
    assert late is built
    assert late.getstate() != state_in_snapshot
    late.seed(1)
    assert late.random() == random.Random(1).random()
