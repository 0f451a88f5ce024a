"""Runs a sample machine during the build, so that the component's snapshot has the SDK's bytecode specialized.

CPython specializes a function in its first calls. Each log entry starts from the snapshot, and would pay for that
again. The plugin's own methods are not run, because they may have side effects.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from types import SimpleNamespace

from .. import store as raw
from ._context import Context, QueryContext, ScheduledContext
from ._declarations import Event, command, query, scheduled
from ._indexes import Index, UniqueIndex
from ._machine import Dispatcher, Machine
from ._samples import ROUNDS
from ._scans import Page
from ._table import Table

_COMMANDS = [
    b'{"method":"count","args":{"name":"a"}}',
    b'{"method":"save","args":{"route":"r","item":{"name":"a","count":1000}}}',
    b'{"method":"move","args":{"route":"r","item":{"name":"a","count":1000}}}',
    b'{"method":"stamp","args":{"id":1000}}',
    b'{"method":"plan","args":{"at":"2026-01-01T00:00:00Z"}}',
]
_INVALID_COMMAND = b'{"method":"count","args":{}}'
_QUERIES = [
    b'{"method":"counts","args":{}}',
    b'{"method":"times","args":{}}',
    b'{"method":"find","args":{"route":"r","name":"a"}}',
]


@dataclass
class _Item:
    name: str
    count: int


@dataclass
class _Stamp:
    time: datetime


class _Sample(Machine):
    stamps = Table[int, _Stamp]("stamps")
    totals = Table[str, int]("totals")
    items = Table[tuple[str, int], _Item]("items")
    stock = Table[str, _Item]("stock")
    by_count = Index("byCount", stock, lambda item: item.count)
    by_name = UniqueIndex("byName", stock, lambda item: item.name)
    counted = Event[_Item]("counted")

    @command
    def count(self, ctx: Context, name: str) -> int:
        total = (self.totals.get(ctx, name) or 0) + 1
        self.totals.put(ctx, name, total)
        ctx.emit(self.counted, _Item(name, total))
        return total

    @command(routing_key="route")
    def save(self, ctx: Context, route: str, item: _Item) -> _Item | None:
        self.items.put(ctx, (item.name, item.count), item)
        return self.items.get(ctx, (item.name, item.count))

    @command(routing_key="route")
    def move(self, ctx: Context, route: str, item: _Item) -> None:
        self.stock.delete(ctx, item.name)
        self.stock.put(ctx, item.name, item)

    @command
    def stamp(self, ctx: Context, id: int) -> _Stamp | None:
        self.stamps.put(ctx, id, _Stamp(ctx.time))
        return self.stamps.get(ctx, id)

    @command
    def plan(self, ctx: Context, at: datetime) -> None:
        ctx.schedule("a", at, self.expire, "a")

    @scheduled
    def expire(self, ctx: ScheduledContext, name: str) -> None: ...

    @query
    def counts(self, ctx: QueryContext, after: str | None = None) -> Page[str, int]:
        return self.totals.page(ctx, after)

    @query
    def times(self, ctx: QueryContext) -> Page[int, _Stamp]:
        return self.stamps.page(ctx, gte=0)

    @query(routing_key="route")
    def find(self, ctx: QueryContext, route: str, name: str) -> Page[str, _Item]:
        self.by_name.get(ctx, name)
        return self.by_count.page(ctx, gte=0)


def _interfaces() -> dict[str, SimpleNamespace]:
    """Returns substitutes for the host's interfaces, which cannot be called during the build."""
    pairs: dict[bytes, bytes] = {}

    def scan(start: bytes, end: bytes, limit: int, reverse: bool) -> list[SimpleNamespace]:
        return [SimpleNamespace(key=key, value=value) for key, value in pairs.items() if start <= key < end]

    def delete(key: bytes) -> None:
        pairs.pop(key, None)

    return {
        "_host": SimpleNamespace(emit=lambda topic, payload: None, set_timer=lambda id, at_ms: None),
        "_store": SimpleNamespace(get=pairs.get, put=pairs.__setitem__, delete=delete, scan=scan),
        "_user": SimpleNamespace(claims=lambda: None),
        "_range": SimpleNamespace(key=lambda: None, position=lambda key: key, bounds=lambda: (b"", None)),
    }


@contextmanager
def _substitute_host() -> Iterator[None]:
    """In a component, replaces only the call below the generated bindings, so that they are specialized too."""
    substitutes = _interfaces()

    def call_import(index: int, arguments: list[object]) -> object:
        binding = sys._getframe(1)
        interface = substitutes["_" + binding.f_globals["__name__"].rpartition(".")[2]]
        return getattr(interface, binding.f_code.co_name)(*arguments)

    module, patch = sys.modules["quorate._host"], dict[str, object](substitutes)
    if runtime := sys.modules.get("componentize_py_runtime"):
        # Like the original, a `partial` is not a Python function, for which a call would be specialized differently.
        module, patch = runtime, {"call_import": partial(call_import)}
    originals = {name: vars(module)[name] for name in patch}
    vars(module).update(patch)
    try:
        yield
    finally:
        vars(module).update(originals)


def warm_up() -> None:
    dispatcher = Dispatcher(_Sample)
    with _substitute_host():
        for index in range(ROUNDS):
            for request in _COMMANDS:
                dispatcher.run_command(index, 0, 0, request)
            with suppress(raw.Rejection):
                dispatcher.run_command(index, 0, 0, _INVALID_COMMAND)
            for request in _QUERIES:
                dispatcher.run_query(request)
