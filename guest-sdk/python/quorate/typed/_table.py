"""Typed, ordered tables over the group's store."""

from collections.abc import Callable, Iterator
from enum import Enum
from struct import Struct
from typing import Any, Generic, TypeVar, get_args

from .._host import store
from ..ranges import position_of
from ..store import PAGE_PAIRS
from . import _entries, _json, _keys
from ._codec import Schema, derive, stored_form
from ._compiler import compiled
from ._context import Context, Migration, QueryContext
from ._cursors import Cursors
from ._declarations import Declaration
from ._flat import row_reader
from ._index_state import IndexSet, State
from ._json import Mismatch
from ._keys import SMALL_MAX, SMALL_PREFIX, STORE
from ._scans import PAGE_BYTES_MAX, Page, Row, interval, page_limit, scan

K = TypeVar("K")
V = TypeVar("V")
Old = TypeVar("Old")
OldK = TypeVar("OldK")
Prefix = tuple[str | int | Enum, ...]

#: The name of a temporary table. No declared table has it, and it makes no store key longer.
_ASIDE = ""
_WRITERS = (Context, Migration)
_from_bytes = int.from_bytes


class Table(Declaration, Generic[K, V]):
    """Rows in key order, declared as a class attribute: `seats = Table[str, Seat]("seats")`.

    Each routing key has its own rows. Reads return copies, so `put` a row after changing it. Reading a stored row that
    does not fit the row type raises `TypeError`, as does passing a key or row of the wrong type.
    """

    _section = "tables"
    _layouts: tuple[_entries.Layout, ...] = ()
    #: The highest key that `_locate` packs itself.
    _small_max = -1

    def get(self, ctx: QueryContext, key: K) -> V | None:
        """Returns a row, or None if it does not exist."""
        stored = store().get(self._locate(ctx, key))
        try:
            return None if stored is None else self._read(stored)
        except Mismatch as error:
            raise self._outdated(key, error) from None

    def put(self, ctx: Context | Migration, key: K, value: V) -> None:
        """Inserts or replaces a row.

        Raises:
            Duplicate: Another row has the same values in a unique index. Nothing has changed.
            IndexKeyTooLong: The row's entry in an index would exceed 4 KiB. Nothing has changed.
        """
        if type(ctx) is not Context and not isinstance(ctx, _WRITERS):
            raise self._read_only()
        if self._layouts:
            self._write_indexed(ctx, self._locate(ctx, key), self._row.dump(value, self._row_label))
        else:
            store().put(self._locate(ctx, key), self._row.dump(value, self._row_label))

    def delete(self, ctx: Context | Migration, key: K) -> None:
        """Deletes a row, if it exists."""
        if not isinstance(ctx, _WRITERS):
            raise self._read_only()
        if self._layouts:
            self._write_indexed(ctx, self._locate(ctx, key), None)
        else:
            store().delete(self._locate(ctx, key))

    def items(
        self,
        ctx: QueryContext,
        *,
        prefix: Prefix = (),
        gt: K | Prefix | None = None,
        gte: K | Prefix | None = None,
        lt: K | Prefix | None = None,
        lte: K | Prefix | None = None,
        reverse: bool = False,
    ) -> Iterator[tuple[K, V]]:
        """Yields the rows whose keys start with the whole parts in `prefix`, and lie within all given bounds.

        A bound is a whole key, or its leading parts. Only as many parts of a key are compared as the bound has.

        Rows are fetched in batches. The loop may change the current row, but may not see its changes to later ones.
        """
        base = self._base(ctx)
        start, end = interval(base, self._encode_leading, prefix, gt, gte, lt, lte)
        offset = len(base)
        for location, stored in scan(start, end, reverse, PAGE_PAIRS):
            key = self._load_key(location, offset)
            yield key, self._load(self._read, key, stored)

    def page(
        self,
        ctx: QueryContext,
        after: str | None = None,
        limit: int | None = None,
        *,
        prefix: Prefix = (),
        gt: K | Prefix | None = None,
        gte: K | Prefix | None = None,
        lt: K | Prefix | None = None,
        lte: K | Prefix | None = None,
        reverse: bool = False,
    ) -> Page[K, V]:
        """Returns up to `limit` rows of `items` (100 by default) after a cursor, or fewer if they would exceed 64 KiB.

        Raises:
            InvalidArguments: `after` is neither its own cursor nor `START..END`, or `limit` is not 1 to 1,000.
        """
        limit, base = page_limit(limit), self._base(ctx)
        start, end = interval(base, self._encode_leading, prefix, gt, gte, lt, lte)
        if after is not None:
            start, end = self._cursors.narrow(base, start, end, after, reverse)
        rows: list[Row[K, V]] = []
        size, offset = 0, len(base)
        for location, stored in scan(start, end, reverse, limit + 1):
            size += len(stored)
            if len(rows) == limit or (rows and size > PAGE_BYTES_MAX):
                return Page(rows, _json.encode_bytes(self._key.encode(rows[-1].key)))
            key = self._load_key(location, offset)
            rows.append(Row(key, self._load(self._read, key, stored)))
        return Page(rows)

    def convert(self, ctx: Migration, old: type[Old], function: Callable[[Old], V]) -> None:
        """Reads every row under every routing key as `old`, and replaces it with the function's result."""
        if not isinstance(ctx, Migration):
            raise TypeError("`convert` is available only in `migrate`")
        # Not compiled, because that would cost fuel here.
        read = derive(old).read
        for route in _keys.routes():
            scoped = ctx.under(route)
            base = self._base(scoped)
            for location, stored in STORE.prefix(base):
                row = function(self._load(read, self._load_key(location, len(base)), stored))
                if self._layouts:
                    self._write_indexed(scoped, location, self._row.dump(row, self._row_label))
                else:
                    STORE.put(location, self._row.dump(row, self._row_label))

    def move_from(self, ctx: Migration, old: "Table[OldK, Old]", function: Callable[[OldK, Old], tuple[K, V]]) -> None:
        """Moves every row of `old` to this table, under every routing key. The function returns the new key and row.

        `old` need not be declared. To change only the keys, give it this table's name.

        Raises:
            ValueError: A new key is taken.
        """
        if not isinstance(ctx, Migration):
            raise TypeError("`move_from` is available only in `migrate`")
        types = get_args(getattr(old, "__orig_class__", None))
        if not types:
            raise TypeError(f'add the types of the stored rows, as in Table[...]("{old.name}")')
        old._key, read = _keys.KeyCodec(types[0]), derive(types[1]).read
        source = _ASIDE if old.name == self.name else old.name
        for routing_key in _keys.routes():
            scoped = ctx.under(routing_key)
            route = self._base(scoped).removesuffix(self._infix)
            base = route + _keys.ROWS + _keys.text(source)
            if source == _ASIDE:
                # Otherwise, new keys could meet old ones.
                for location, stored in STORE.prefix(route + self._infix):
                    STORE.put(base + location.removeprefix(route + self._infix), stored)
                _keys.clear_table(route, self.name)
            for location, stored in STORE.prefix(base):
                old_key = old._load_key(location, len(base))
                key, row = function(old_key, old._load(read, old_key, stored))
                if store().get(self._locate(scoped, key)) is not None:
                    raise ValueError(
                        f"cannot move the row {old_key!r} of the table `{old.name}`, because the table `{self.name}` "
                        f"already has the key {key!r}; give each row its own key"
                    )
                self.put(scoped, key, row)
            _keys.clear_table(route, source)

    def _derive(self, types: tuple[Any, ...]) -> Schema:
        self._key, self._row = _keys.KeyCodec(types[0]), stored_form(compiled(derive(types[1])))
        self._infix = _keys.ROWS + _keys.text(self.name)
        self._small_max = SMALL_MAX if self._key.is_integer else -1
        self._small_infix = self._infix + SMALL_PREFIX
        self._pack_small = Struct(f">{len(self._small_infix)}sI").pack
        self._read = row_reader(self._row)
        self._cursors = Cursors(f"the table `{self.name}`", self._key.types)
        self._row_label = f"row for the table `{self.name}`"
        return {"key": self._key.codec.schema, "row": self._row.schema}

    def _bind(self, indexes: IndexSet) -> None:
        self._indexes = indexes
        self._layouts = tuple(layout for layout in indexes.layouts if layout.table == self.name)

    def _state(self, ctx: QueryContext) -> State:
        if ctx._index_state is None:
            ctx._index_state = self._indexes.read()
        return ctx._index_state

    def _write_indexed(self, ctx: QueryContext, location: bytes, row: bytes | None) -> None:
        """Stores a row, or deletes it if it is None. `location` must have been computed from `ctx`."""
        pairs, route, state = store(), ctx._route[1], self._state(ctx)
        layouts = self._layouts
        if state is not self._indexes.complete:
            layouts = tuple(each for each in layouts if state.is_maintained(each, route))
        _entries.update(layouts, route, location[len(route) + len(self._infix) :], pairs.get(location), row)
        if row is None:
            pairs.delete(location)
            return
        pairs.put(location, row)
        if state is self._indexes.absent:
            state.save()
            ctx._index_state = self._indexes.complete

    def _read_only(self) -> TypeError:
        return TypeError(f"a query cannot change the table `{self.name}`; use @command")

    def _base(self, ctx: QueryContext) -> bytes:
        if not self._is_defined:
            raise self._undefined()
        route, prefix = ctx._route
        return (prefix if route is ctx.routing_key else _enter_route(ctx)) + self._infix

    def _locate(self, ctx: QueryContext, key: object) -> bytes:
        if type(key) is int and key >= 0 and key <= self._small_max:
            route, prefix = ctx._route
            if route is not ctx.routing_key:
                prefix = _enter_route(ctx)
            return prefix + self._pack_small(self._small_infix, key)
        try:
            return self._base(ctx) + self._key.encode(key)
        except Mismatch as error:
            raise self._invalid_key(key, error) from None

    def _encode_leading(self, parts: object) -> bytes:
        try:
            return b"" if parts == () else self._key.encode(parts, True)
        except Mismatch as error:
            raise self._invalid_key(parts, error) from None

    def _invalid_key(self, key: object, error: Mismatch) -> TypeError:
        return TypeError(f"invalid key {key!r} for the table `{self.name}`: {error}")

    def _load_key(self, location: bytes, offset: int) -> Any:
        if self._key.is_integer and location[offset:-4] == SMALL_PREFIX:
            return _from_bytes(location[-4:])
        try:
            return self._key.decode(location, offset)
        except ValueError as error:
            raise self._outdated_key(location[offset:], error) from None

    def _load(self, read: Callable[[bytes], Any], key: object, stored: bytes) -> Any:
        try:
            return read(stored)
        except Mismatch as error:
            raise self._outdated(key, error) from None

    def _outdated_key(self, encoded: bytes, error: ValueError) -> TypeError:
        return TypeError(
            f"the stored key {encoded!r} of the table `{self.name}` does not fit its type: {error}; increase "
            "`state_version`, and call `move_from` with the old key type in `migrate`"
        )

    def _outdated(self, key: object, error: ValueError) -> TypeError:
        return TypeError(
            f"the stored row {key!r} of the table `{self.name}` does not fit its type: {error}; give new fields a "
            "default, or increase `state_version` and convert the rows in `migrate`"
        )


def _enter_route(ctx: QueryContext) -> bytes:
    """Returns the store prefix of the context's routing key, and keeps it for the rest of the call."""
    prefix = _keys.route_prefix(position_of(ctx.routing_key))
    ctx._route = ctx.routing_key, prefix
    return prefix
