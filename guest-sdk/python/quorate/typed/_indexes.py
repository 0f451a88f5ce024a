"""Secondary indexes of tables. A plugin whose SDK has this file requests the host's upgrade timer."""

from collections.abc import Callable, Iterator
from datetime import datetime
from enum import Enum
from typing import Any, ClassVar, Generic, TypeVar

from .._host import store
from ..store import KEY_BYTES_MAX, PAGE_PAIRS
from . import _index_fields, _json, _keys
from ._codec import Convert, Schema, defining
from ._context import Context, Migration, QueryContext
from ._cursors import Cursors
from ._declarations import Rejection, check_name
from ._entries import ENCODERS, Duplicate, IndexKeyTooLong, Layout, fields_of
from ._json import Mismatch
from ._scans import PAGE_BYTES_MAX, Page, Row, interval, page_limit, scan
from ._table import Table

K = TypeVar("K")
V = TypeVar("V")
#: The values of an index's fields: one value, or a tuple.
Values = TypeVar("Values")
Leading = tuple[str | int | bool | Enum | datetime, ...]

TABLE_INDEXES_MAX = 8


class IndexBuilding(Rejection):
    """The index is not yet built for this routing key."""

    table: str
    index: str


class IndexViolated(Rejection):
    """A row that is older than the index is a duplicate, or is too long for it. `key` is that row's key as JSON."""

    table: str
    index: str
    key: str


#: Part of a machine's description only if it has an index. Other machines may declare these codes themselves.
INDEX_REJECTIONS = (Duplicate, IndexKeyTooLong, IndexBuilding, IndexViolated)


class Index(Generic[K, V, Values]):
    """The rows of a table, ordered by some of their fields and then by key. Declare it as a class attribute:

        by_status = Index("byStatus", orders, lambda order: (order.status, order.total))

    The function only names the fields, and is not called with rows. A row in which one of them is None is not indexed.
    Each routing key has its own index. A lookup raises `IndexBuilding` or `IndexViolated` if it could miss a row, and
    `TypeError` for a value of the wrong type.
    """

    _is_unique: ClassVar[bool] = False

    def __init__(self, name: str, table: Table[K, V], fields: Callable[[V], Values | None]) -> None:
        if not isinstance(table, Table):
            raise TypeError(f"the index `{name}` needs a Table as its second argument, not {table!r}")
        self._table, self._selector = table, fields
        self._label = f"the index `{name}` of the table `{table.name}`"
        with defining(self._label):
            self.name = check_name(name)
        self._layout: Layout | None = None

    def items(
        self,
        ctx: QueryContext,
        *,
        prefix: Leading = (),
        gt: Values | Leading | None = None,
        gte: Values | Leading | None = None,
        lt: Values | Leading | None = None,
        lte: Values | Leading | None = None,
        reverse: bool = False,
    ) -> Iterator[tuple[K, V]]:
        """Yields keys and rows in index order. `prefix` and the bounds are the values of the leading fields.

        The loop may change or delete any row. It gets each row at most once, with its current value. It may miss a row
        that it adds, or whose indexed fields it changes.
        """
        layout, route = self._locate(ctx)
        start, end = interval(route + layout.infix, self._encode_leading, prefix, gt, gte, lt, lte)
        self._require_readable(ctx, layout, route)
        return self._rows(layout, route, scan(start, end, reverse, PAGE_PAIRS), isinstance(ctx, (Context, Migration)))

    def page(
        self,
        ctx: QueryContext,
        after: str | None = None,
        limit: int | None = None,
        *,
        prefix: Leading = (),
        gt: Values | Leading | None = None,
        gte: Values | Leading | None = None,
        lt: Values | Leading | None = None,
        lte: Values | Leading | None = None,
        reverse: bool = False,
    ) -> Page[K, V]:
        """Returns up to `limit` rows of `items` (100 by default) after a cursor, or fewer if they would exceed 64 KiB.

        Raises:
            InvalidArguments: `after` is neither its own cursor nor `START..END`, or `limit` is not 1 to 1,000.
        """
        limit = page_limit(limit)
        layout, route = self._locate(ctx)
        base, table_base = route + layout.infix, route + layout.table_infix
        start, end = interval(base, self._encode_leading, prefix, gt, gte, lt, lte)
        if after is not None:
            start, end = self._cursors.narrow(base, start, end, after, reverse)
        self._require_readable(ctx, layout, route)
        rows: list[Row[K, V]] = []
        size, last, get = 0, base, store().get
        for entry, key in scan(start, end, reverse, limit + 1):
            if (stored := get(table_base + key)) is not None:
                size += len(stored)
                if len(rows) == limit or (rows and size > PAGE_BYTES_MAX):
                    return Page(rows, _json.encode_bytes(last[len(base) :]))
                rows.append(Row(*self._load(key, stored)))
                last = entry
        return Page(rows)

    def _define(self) -> tuple[Layout, Schema]:
        """Requires that the table is defined."""
        fields = _index_fields.select(self._table._row, self._selector)
        types = {name: kind for name, (kind, _) in fields.items()}
        self._layout = self._layout or Layout(self._table.name, self.name, self._is_unique, types)
        self._values = _keys.PartsEncoder([_value_encoder(kind, codec.encode) for kind, codec in fields.values()])
        parts = [*types.values(), *([] if self._is_unique else self._table._key.types)]
        self._cursors = Cursors(self._label, parts)
        described = [{"name": name, "type": kind} for name, kind in types.items()]
        return self._layout, {"fields": described, "unique": self._is_unique}

    def _locate(self, ctx: QueryContext) -> tuple[Layout, bytes]:
        """Returns the layout, and the store prefix of the routing key."""
        layout, table = self._layout, self._table
        if layout is None or layout not in table._layouts:
            raise TypeError(f"declare {self._label} as a class attribute of the machine")
        return layout, table._base(ctx).removesuffix(layout.table_infix)

    def _require_readable(self, ctx: QueryContext, layout: Layout, route: bytes) -> None:
        """Checks that the index has every row of the routing key."""
        table = self._table
        if not table._state(ctx).is_readable(layout, route):
            raise IndexBuilding(f"{layout} is being built; try again later", table=table.name, index=self.name)
        violations = layout.violation(route, b"")
        for violation in store().scan(violations, _keys.end_of(violations), 1, False):
            key = table._key.codec.dump(table._load_key(violation.value, 0), "key").decode()
            message = f"the row {key} is a duplicate in {layout}, or is too long for it; change or delete that row"
            raise IndexViolated(message, table=table.name, index=self.name, key=key)

    def _rows(
        self, layout: Layout, route: bytes, entries: Iterator[tuple[bytes, bytes]], may_change: bool
    ) -> Iterator[tuple[K, V]]:
        table_base, get = route + layout.table_infix, store().get
        # Otherwise, a loop that moves its rows ahead in the index would never end.
        seen: set[bytes] = set()
        for entry, key in entries:
            if key in seen or (stored := get(table_base + key)) is None:
                continue
            if may_change:
                if layout.entry(route, key, fields_of(stored)) != entry:
                    continue
                seen.add(key)
            yield self._load(key, stored)

    def _load(self, encoded_key: bytes, stored: bytes) -> tuple[K, V]:
        table = self._table
        key = table._load_key(encoded_key, 0)
        return key, table._load(table._read, key, stored)

    def _encode_leading(self, values: object) -> bytes:
        return self._encode(values, True)

    def _encode(self, values: object, is_prefix: bool) -> bytes:
        try:
            return self._values.encode(values, is_prefix)
        except Mismatch as error:
            raise TypeError(f"invalid values {values!r} for {self._label}: {error}") from None


class UniqueIndex(Index[K, V, Values]):
    """An index in which no two rows under one routing key have the same values. `Table.put` raises `Duplicate`."""

    _is_unique = True

    def get(self, ctx: QueryContext, values: Values) -> Row[K, V] | None:
        """Returns the key and the row that has this value or tuple of values, or None if there is no such row."""
        layout, route = self._locate(ctx)
        entry = route + layout.infix + self._encode(values, False)
        self._require_readable(ctx, layout, route)
        key = store().get(entry) if len(entry) <= KEY_BYTES_MAX else None
        stored = None if key is None else store().get(route + layout.table_infix + key)
        return None if key is None or stored is None else Row(*self._load(key, stored))


def _value_encoder(kind: str, to_json: Convert) -> Callable[[object], bytes]:
    encode = ENCODERS[kind]
    return lambda value: encode(to_json(value))


def define(index: Index[Any, Any, Any], tables: dict[Table[Any, Any], Schema]) -> Layout:
    """Adds an index to its table's description. `tables` has the description of each table of the machine."""
    with defining(index._label):
        if index._table not in tables:
            raise TypeError("its table is not a class attribute of the machine; declare the index for the one that is")
        siblings = tables[index._table].setdefault("indexes", {})
        if index.name in siblings:
            raise TypeError("the name is already in use; rename one of the indexes")
        if len(siblings) == TABLE_INDEXES_MAX:
            raise TypeError(f"a table can have at most {TABLE_INDEXES_MAX} indexes; remove one")
        layout, siblings[index.name] = index._define()
    return layout
