"""The stored entries of an index, and how a change to a row changes them."""

from collections.abc import Callable, Iterable
from typing import Any

from .._host import store
from ..store import KEY_BYTES_MAX
from . import _json, _keys
from ._declarations import Rejection
from ._json import Mismatch

_INTEGERS = range(-(2**63), 2**64)


class Duplicate(Rejection):
    """Another row has the same values in a unique index."""

    table: str
    index: str


class IndexKeyTooLong(Rejection):
    """The row's values are too long for an index."""

    table: str
    index: str


def _string(value: object) -> bytes:
    return _keys.STRING + _keys.text(_json.text(value))


def _integer(value: object) -> bytes:
    number = _json.decode_wide(_INTEGERS, value) if isinstance(value, str) else _json.integer(value)
    if number < _keys.SIGN_BIT:
        return _keys.INTEGER + (number + _keys.SIGN_BIT).to_bytes(8)
    return b"\x03" + number.to_bytes(8)


def _boolean(value: object) -> bytes:
    return b"\x04\x01" if _json.boolean(value) else b"\x04\x00"


#: Encodes the JSON form of a field, by its type. Raises `Mismatch` for any other form.
ENCODERS: dict[str, Callable[[object], bytes]] = {"string": _string, "integer": _integer, "boolean": _boolean}
_TYPE_TAGS = {"string": b"\x01", "integer": b"\x02", "boolean": b"\x03"}


def fields_of(stored: bytes | None) -> dict[str, Any]:
    """Returns the fields of a stored row. A row that is absent or is not a JSON object has none."""
    try:
        row = None if stored is None else _json.parse(stored)
    except Mismatch:
        return {}
    return row if isinstance(row, dict) else {}


class Layout:
    """The store keys of one index. In its methods, `route` is a routing key's prefix, and `key` a row's encoded key."""

    def __init__(self, table: str, name: str, unique: bool, types: dict[str, str]) -> None:
        self.table, self.name, self.unique = table, name, unique
        self._encoders = [(field, ENCODERS[kind]) for field, kind in types.items()]
        names = _keys.text(table) + _keys.text(name)
        #: What follows the route in the keys of the index, and in those of its table's rows.
        self.infix, self.table_infix = _keys.ENTRIES + names, _keys.ROWS + _keys.text(table)
        definition = bytes([unique]) + b"".join(_keys.text(field) + _TYPE_TAGS[kind] for field, kind in types.items())
        #: The names and the definition, as the index state lists them.
        self.signature = names + _keys.escape(definition)

    def entry(self, route: bytes, key: bytes, fields: dict[str, Any]) -> bytes | None:
        """Returns the store key of a row's entry, which may be too long, or None if the row has no entry."""
        entry = route + self.infix
        try:
            for name, encode in self._encoders:
                if (value := fields.get(name)) is None:
                    return None
                entry += encode(value)
        except Mismatch:
            return None
        return entry if self.unique else entry + key

    def violation(self, route: bytes, key: bytes) -> bytes:
        return (route + self.infix + _keys.AFTER_PARTS + key)[:KEY_BYTES_MAX]

    def refusal(self, entry: bytes, key: bytes) -> Rejection | None:
        """Returns why a row cannot have this entry, if it cannot."""
        if len(entry) > KEY_BYTES_MAX:
            message = f"the row's entry in {self} would exceed {KEY_BYTES_MAX} bytes"
            return IndexKeyTooLong(message, table=self.table, index=self.name)
        if self.unique and store().get(entry) not in (None, key):
            return Duplicate(f"another row has the same values in {self}", table=self.table, index=self.name)
        return None

    def __str__(self) -> str:
        return f"the index `{self.name}` of the table `{self.table}`"


def update(layouts: Iterable[Layout], route: bytes, key: bytes, old_row: bytes | None, new_row: bytes | None) -> None:
    """Replaces the entries of a row. Raises `Duplicate` or `IndexKeyTooLong` before it changes anything."""
    pairs, old_fields, new_fields = store(), fields_of(old_row), fields_of(new_row)
    removed, added = [], []
    for layout in layouts:
        old, new = layout.entry(route, key, old_fields), layout.entry(route, key, new_fields)
        if old != new:
            if new:
                if refusal := layout.refusal(new, key):
                    raise refusal
                added.append(new)
            if old:
                is_violation = len(old) > KEY_BYTES_MAX or (layout.unique and pairs.get(old) != key)
                removed.append(layout.violation(route, key) if is_violation else old)
        elif new and layout.unique and len(new) <= KEY_BYTES_MAX and pairs.get(new) is None:
            # The row was a duplicate of a row that has since changed, or the build has not reached it.
            removed.append(layout.violation(route, key))
            added.append(new)
    for location in removed:
        pairs.delete(location)
    for location in added:
        pairs.put(location, key)
