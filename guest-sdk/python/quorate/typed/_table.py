"""Typed, ordered tables over the group's store."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from typing import Any, Generic, TypeVar

from .._host import store
from ..ranges import position_of
from ..store import KEY_BYTES_MAX
from . import _json, _keys
from ._codec import Codec, Schema, derive, stored_form
from ._context import Context, Migration, QueryContext
from ._declarations import Declaration, InvalidArguments
from ._json import Mismatch
from ._keys import STORE

K = TypeVar("K")
V = TypeVar("V")
Old = TypeVar("Old")
Prefix = tuple[str | int | Enum, ...]

PAGE_ROWS_DEFAULT = 100
PAGE_ROWS_MAX = 1000
PAGE_BYTES_MAX = 64 << 10

_WRITERS = (Context, Migration)


@dataclass
class Row(Generic[K, V]):
    """A key and its value."""

    key: K
    value: V


@dataclass
class Page(Generic[K, V]):
    """Consecutive rows. If more follow, pass `next` as `after` to get them."""

    rows: list[Row[K, V]]
    next: str | None = None


class Table(Declaration, Generic[K, V]):
    """Rows in key order, declared as a class attribute: `seats = Table[str, Seat]("seats")`.

    Each routing key has its own rows. Reads return copies, so `put` a row after changing it. Reading a stored row that
    does not fit the row type raises `TypeError`, as does passing a key or row of the wrong type.
    """

    _section = "tables"

    def get(self, ctx: QueryContext, key: K) -> V | None:
        """Returns a row, or None if it does not exist."""
        stored = store().get(self._locate(ctx, key))
        return None if stored is None else self._load(self._row, key, stored)

    def put(self, ctx: Context | Migration, key: K, value: V) -> None:
        """Inserts or replaces a row."""
        if not isinstance(ctx, _WRITERS):
            raise self._read_only()
        store().put(self._locate(ctx, key), self._row.dump(value, self._row_label))

    def delete(self, ctx: Context | Migration, key: K) -> None:
        """Deletes a row, if it exists."""
        if not isinstance(ctx, _WRITERS):
            raise self._read_only()
        store().delete(self._locate(ctx, key))

    def items(self, ctx: QueryContext, *, prefix: Prefix = (), reverse: bool = False) -> Iterator[tuple[K, V]]:
        """Yields the rows whose keys start with the whole parts in `prefix`.

        Rows are fetched in batches. The loop may change the current row, but may not see its changes to later ones.
        """
        offset = len(self._base(ctx))
        for location, stored in STORE.prefix(self._locate(ctx, prefix, is_prefix=True), reverse=reverse):
            key = self._load_key(location, offset)
            yield key, self._load(self._row, key, stored)

    def page(
        self,
        ctx: QueryContext,
        after: str | None = None,
        limit: int | None = None,
        *,
        prefix: Prefix = (),
        reverse: bool = False,
    ) -> Page[K, V]:
        """Returns up to `limit` rows (100 by default) after a cursor, or fewer if they would exceed 64 KiB.

        Raises:
            InvalidArguments: `after` is not a cursor, or `limit` is not 1 to 1,000.
        """
        limit = PAGE_ROWS_DEFAULT if limit is None else limit
        if not 1 <= limit <= PAGE_ROWS_MAX:
            raise InvalidArguments(f"limit: expected 1 to {PAGE_ROWS_MAX}", field="limit")
        base, start = self._base(ctx), self._locate(ctx, prefix, is_prefix=True)
        end = _keys.end_of(start)
        if after is not None:
            cursor = _cursor(base, after)
            successor = cursor + b"\0" if len(cursor) < KEY_BYTES_MAX else _keys.end_of(cursor)
            start, end = (start, min(end, cursor)) if reverse else (max(start, successor), end)
        rows: list[Row[K, V]] = []
        size, offset = 0, len(base)
        for location, stored in STORE.range(start, end, reverse=reverse, page=limit + 1) if start < end else ():
            size += len(stored)
            if len(rows) == limit or (rows and size > PAGE_BYTES_MAX):
                return Page(rows, _json.encode_bytes(self._key.encode(rows[-1].key)))
            key = self._load_key(location, offset)
            rows.append(Row(key, self._load(self._row, key, stored)))
        return Page(rows)

    def convert(self, ctx: Migration, old: type[Old], function: Callable[[Old], V]) -> None:
        """Reads every row under every routing key as `old`, and replaces it with the function's result."""
        if not isinstance(ctx, Migration):
            raise TypeError("`convert` is available only in `migrate`")
        codec = derive(old)
        for route in _keys.routes():
            base = self._base(ctx.under(route))
            for location, stored in STORE.prefix(base):
                row = function(self._load(codec, self._load_key(location, len(base)), stored))
                STORE.put(location, self._row.dump(row, self._row_label))

    def _derive(self, types: tuple[Any, ...]) -> Schema:
        self._key, self._row = _keys.KeyCodec(types[0]), stored_form(derive(types[1]))
        self._infix = b"\x01" + _keys.text(self.name)
        self._row_label = f"row for the table `{self.name}`"
        return {"key": self._key.schema, "row": self._row.schema}

    def _read_only(self) -> TypeError:
        return TypeError(f"a query cannot change the table `{self.name}`; use @command")

    def _base(self, ctx: QueryContext) -> bytes:
        if not self._is_defined:
            raise self._undefined()
        route = ctx.routing_key
        cached_route, prefix = ctx._route
        if route is not cached_route:
            prefix = _keys.ROUTED.key(position_of(route))
            ctx._route = route, prefix
        return prefix + self._infix

    def _locate(self, ctx: QueryContext, key: object, is_prefix: bool = False) -> bytes:
        try:
            return self._base(ctx) + self._key.encode(key, is_prefix)
        except Mismatch as error:
            raise TypeError(f"invalid key {key!r} for the table `{self.name}`: {error}") from None

    def _load_key(self, location: bytes, offset: int) -> Any:
        try:
            return self._key.decode(location, offset)
        except ValueError as error:
            raise self._outdated(location[offset:], error) from None

    def _load(self, codec: Codec, key: object, stored: bytes) -> Any:
        try:
            return codec.load(_json.parse(stored))
        except Mismatch as error:
            raise self._outdated(key, error) from None

    def _outdated(self, key: object, error: ValueError) -> TypeError:
        return TypeError(
            f"the stored row {key!r} of the table `{self.name}` does not fit its type: {error}; give new fields a "
            "default, or increase `state_version` and convert the rows in `migrate`"
        )


def _cursor(base: bytes, after: str) -> bytes:
    with suppress(Mismatch):
        if len(key := base + _json.decode_bytes(after)) <= KEY_BYTES_MAX:
            return key
    raise InvalidArguments("after: expected the `next` of an earlier page", field="after")
