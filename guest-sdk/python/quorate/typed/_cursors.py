"""The cursors of pages, whose format `docs/reference/typed.md` specifies."""

from collections.abc import Iterable
from contextlib import suppress

from ..store import KEY_BYTES_MAX
from . import _json
from ._declarations import InvalidArguments
from ._json import Mismatch
from ._keys import INTEGER, STRING, TERMINATOR

#: The first byte and the length of an encoded part, for the types that have a fixed length.
_FIXED_PARTS = {"integer": ((INTEGER, b"\x03"), 9), "boolean": ((b"\x04",), 2)}


class Cursors:
    """Reads the cursors of one table or index."""

    def __init__(self, label: str, types: Iterable[str]) -> None:
        """`types` are those of a position's parts."""
        self._label, self._types = label, tuple(types)

    def narrow(self, base: bytes, start: bytes, end: bytes, after: str, reverse: bool) -> tuple[bytes, bytes]:
        """Returns the part of an interval that `after` selects: a cursor, or `START..END`."""
        first, separator, last = after.partition("..")
        if first or not separator:
            key = self._store_key(base, first) if first else base
            start, end = (start, min(end, key)) if reverse else (max(start, key + b"\0"), end)
        if separator:
            key = self._store_key(base, last)
            start, end = (max(start, key), end) if reverse else (start, min(end, key + b"\0"))
        return start, end

    def _store_key(self, base: bytes, cursor: str) -> bytes:
        with suppress(Mismatch):
            position = _json.decode_bytes(cursor)
            if len(base) + len(position) <= KEY_BYTES_MAX and self._has_parts(position):
                return base + position
        raise InvalidArguments(f"after: expected the `next` of a page of {self._label}, or START..END", field="after")

    def _has_parts(self, position: bytes) -> bool:
        at = 0
        for kind in self._types:
            if kind == "string":
                if not position.startswith(STRING, at) or (at := position.find(TERMINATOR, at)) < 0:
                    return False
                at += len(TERMINATOR)
            else:
                first_bytes, length = _FIXED_PARTS[kind]
                if not position.startswith(first_bytes, at):
                    return False
                at += length
        return at == len(position)
