"""Compares every index with a filtered, sorted model, across random writes, upgrades and moves between two ranges."""

import json
import operator
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta
from random import Random
from typing import Any
from unittest.mock import patch

import pytest

from quorate import store as raw
from quorate.typed import (
    Context,
    Duplicate,
    Index,
    IndexBuilding,
    IndexKeyTooLong,
    IndexViolated,
    Machine,
    QueryContext,
    Row,
    Table,
    UniqueIndex,
    _builds,
    command,
    query,
)
from quorate.typed._index_state import STATE_KEY
from quorate.typed._keys import STORE
from quorate.typed.testing import Harness

ROUTES = ["a", "a\0", "b"]
LONG = "l" * 4096
CHOICES: dict[str, list[Any]] = {
    "tag": ["", "a", "a\0", "ab", "é", "😀"],
    "rank": [-(2**53) + 1, -1, 0, 1, 255, 256],
    "flag": [False, True],
    "code": [f"c{number}" for number in range(16)],
}
#: Whether an index is unique, and its fields. Each name has several definitions, so that upgrades change them.
Definition = tuple[bool, tuple[str, ...]]
DEFINITIONS: dict[str, list[Definition]] = {
    "first": [(False, ("tag", "rank")), (False, ("rank", "flag", "tag"))],
    "second": [(True, ("code",)), (False, ("code",))],
    "third": [(False, ("flag",)), (True, ("tag", "rank"))],
}
COMPARISONS: dict[str, Callable[[Any, Any], bool]] = {
    "prefix": operator.eq,
    "gt": operator.gt,
    "gte": operator.ge,
    "lt": operator.lt,
    "lte": operator.le,
}


@dataclass
class Item:
    tag: str
    rank: int
    flag: bool
    code: str | None


class Base(Machine):
    items = Table[int, Item]("items")

    @command(routing_key="route")
    def write(self, ctx: Context, route: str, id: int, item: Item | None) -> str | None:
        """Catches a rejection, so that any change before it would be kept."""
        try:
            self.items.put(ctx, id, item) if item else self.items.delete(ctx, id)
        except (Duplicate, IndexKeyTooLong) as rejection:
            return f"{rejection.code} {rejection.index}"
        return None

    @query(routing_key="route")
    def read(
        self, ctx: QueryContext, route: str, name: str, bounds: dict[str, list[Any]], reverse: bool, limit: int
    ) -> list[tuple[int, Item]]:
        index, options = getattr(self, name), {option: tuple(parts) for option, parts in bounds.items()}
        rows, paged, after = list(index.items(ctx, reverse=reverse, **options)), [], None
        while True:
            page = index.page(ctx, after, limit, reverse=reverse, **options)
            paged += [(row.key, row.value) for row in page.rows]
            assert (page.next is None) == (len(paged) == len(rows)) and len(paged) <= len(rows)
            if (after := page.next) is None:
                break
        assert paged == rows
        if isinstance(index, UniqueIndex):
            assert all(index.get(ctx, index._selector(item)) == Row(id, item) for id, item in rows)
        return rows


def machine_with(definitions: dict[str, Definition]) -> type[Machine]:
    indexes = {
        name: (UniqueIndex if unique else Index)(name, Base.items, operator.attrgetter(*fields))
        for name, (unique, fields) in definitions.items()
    }
    return type("Version", (Base,), indexes)


def values_of(item: Item | None, fields: tuple[str, ...]) -> tuple[Any, ...] | None:
    values = tuple(getattr(item, field, None) for field in fields)
    return None if None in values else values


class Range(Harness):
    def __init__(self, definitions: dict[str, Definition]) -> None:
        super().__init__(machine_with(definitions))
        self.definitions = definitions

    @property
    def is_building(self) -> bool:
        return _builds.BUILD_TIMER in self._timers

    def step(self) -> None:
        self.advance(timedelta(milliseconds=10))


class Run:
    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.ranges = [Range(self.random_definitions()) for _ in range(2)]
        self.owners = dict.fromkeys(ROUTES, self.ranges[0])
        self.rows: dict[str, dict[int, Item]] = {route: {} for route in ROUTES}
        self.outcomes = Counter[str]()

    def random_definitions(self) -> dict[str, Definition]:
        return {name: self.random.choice(each) for name, each in DEFINITIONS.items() if self.random.random() < 0.7}

    def write(self, route: str | None = None) -> None:
        route, id = route or self.random.choice(ROUTES), self.random.randrange(-4, 8)
        group, rows = self.owners[route], self.rows[route]
        item: Item | None = Item(**{field: self.random.choice(values) for field, values in CHOICES.items()})
        if item and self.random.random() < 0.2:
            item = self.random.choice([None, None, rows.get(id), replace(item, code=None), replace(item, code=LONG)])
        expected, before = self.expected_rejection(route, id, item), dict(group.store)
        is_predictable = not group.is_building and not any(self.violator(route, name) for name in group.definitions)
        rejection = group.call(Base.write, route, id, item)
        if is_predictable:
            assert rejection == expected
        if rejection:
            assert expected and group.store == before
            self.outcomes[rejection.split()[0]] += 1
        elif item:
            rows[id] = item
        else:
            rows.pop(id, None)

    def expected_rejection(self, route: str, id: int, item: Item | None) -> str | None:
        rows = self.rows[route]
        for name, (unique, fields) in sorted(self.owners[route].definitions.items()):
            values = values_of(item, fields)
            if values is not None and values != values_of(rows.get(id), fields):
                if LONG in values:
                    return f"INDEX_KEY_TOO_LONG {name}"
                if unique and any(values_of(other, fields) == values for other in rows.values()):
                    return f"DUPLICATE {name}"
        return None

    def violator(self, route: str, name: str) -> str | None:
        try:
            self.owners[route].call(Base.read, route, name, {"lt": []}, False, 1)
        except IndexViolated as violation:
            return violation.key
        return None

    def read(self) -> None:
        route = self.random.choice(ROUTES)
        group = self.owners[route]
        for name, (unique, fields) in group.definitions.items():
            bounds = {
                option: [self.random.choice(CHOICES[field]) for field in fields[: self.random.randint(1, len(fields))]]
                for option in COMPARISONS
                if self.random.random() < 0.2
            }
            reverse = self.random.random() < 0.5
            try:
                found = group.call(Base.read, route, name, bounds, reverse, self.random.randint(1, 4))
            except IndexBuilding:
                assert group.is_building
                self.outcomes["INDEX_BUILDING"] += 1
                continue
            except IndexViolated as violation:
                assert json.loads(violation.key) in self.rows[route]
                self.outcomes["INDEX_VIOLATED"] += 1
                continue
            entries = [(values, id) for id, item in self.rows[route].items() if (values := values_of(item, fields))]
            assert not unique or len(dict(entries)) == len(entries)
            assert not any(LONG in values for values, _ in entries)
            assert found == [
                (id, self.rows[route][id])
                for values, id in sorted(entries, reverse=reverse)
                if all(COMPARISONS[option](list(values[: len(parts)]), parts) for option, parts in bounds.items())
            ]
            self.outcomes["rows"] += len(found)

    def step(self) -> None:
        self.random.choice(self.ranges).step()

    def upgrade(self) -> None:
        group = self.random.choice(self.ranges)
        others = [each.definitions for each in self.ranges]
        group.definitions = self.random.choice([*others, {}, self.random_definitions(), self.random_definitions()])
        group.upgrade(machine_with(group.definitions))

    def run_older_plugin(self) -> None:
        """Writes with a plugin that knows neither indexes nor their timers, and then restores the current one."""
        group = self.owners[route := self.random.choice(ROUTES)]
        definitions, group.definitions = group.definitions, {}
        group._dispatcher = Harness(Base)._dispatcher
        group._timers.clear()
        for _ in range(3):
            self.write(route)
        group.definitions = definitions
        with patch("quorate.typed.testing.UPGRADE_TIMER", _builds.FIRST_UPGRADE_TIMER):
            group.upgrade(machine_with(definitions))

    def move(self) -> None:
        source, target = self.random.sample(self.ranges, 2)
        with source._transaction(None):
            border, data = source._dispatcher.release(raw.Context(0, 0, 0), STORE, b"", 1)
        with target._transaction(None):
            target._dispatcher.adopt(raw.Context(0, 0, 0), STORE, data)
        for route in ROUTES:
            if route.encode() >= border and self.owners[route] is source:
                self.owners[route] = target

    def check_stores(self) -> None:
        """Repairs all violations. Each store must then equal that of a new group with the same rows."""
        for group in self.ranges:
            group.advance(timedelta(seconds=10))
            assert not group.is_building
            fresh = Range(group.definitions)
            for route in (route for route in ROUTES if self.owners[route] is group):
                for name in group.definitions:
                    while key := self.violator(route, name):
                        del self.rows[route][int(key)]
                        group.call(Base.write, route, int(key), None)
                for id, item in self.rows[route].items():
                    assert fresh.call(Base.write, route, id, item) is None
            # A new group has no state before its first row.
            if group.definitions and not fresh.store and STATE_KEY in group.store:
                fresh.upgrade(machine_with(group.definitions))
            assert group.store == fresh.store


def test_every_index_agrees_with_the_model(monkeypatch: pytest.MonkeyPatch) -> None:
    # Short steps put many writes and moves into each build.
    monkeypatch.setattr(_builds, "STEP_PAIRS_MAX", 7)
    monkeypatch.setattr(_builds, "STEP_WRITES_MAX", 5)
    weights = {Run.write: 30, Run.read: 15, Run.step: 40, Run.move: 3, Run.upgrade: 2, Run.run_older_plugin: 0.5}
    outcomes = Counter[str]()
    for seed in range(12):
        print(f"seed {seed}")
        run = Run(seed)
        for _ in range(3):
            for action in run.random.choices(list(weights), list(weights.values()), k=200):
                action(run)
            run.check_stores()
        outcomes += run.outcomes
    assert outcomes.keys() == {"rows", "DUPLICATE", "INDEX_KEY_TOO_LONG", "INDEX_BUILDING", "INDEX_VIOLATED"}
