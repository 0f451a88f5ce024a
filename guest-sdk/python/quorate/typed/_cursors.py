"""The cursors of pages, whose format `docs/reference/typed.md` specifies."""

from collections.abc import Iterable
from contextlib import suppress

from ..store import KEY_BYTES_MAX
from . import _json
from ._declarations import InvalidArguments
from ._json import Mismatch
from ._keys import INTEGER, STRING, TERMINATOR

_FNV_OFFSET_BASIS, _FNV_PRIME = 0x811C9DC5, 0x01000193
#: The first byte and the length of an encoded part, for the types that have a fixed length.
_FIXED_PARTS = {"integer": ((INTEGER, b"\x03"), 9), "boolean": ((b"\x04",), 2)}


class Cursors:
    """Writes and reads the cursors of one table or index."""

    def __init__(self, label: str, types: Iterable[str], index_names: Iterable[str] | None = None) -> None:
        """`types` are those of a position's parts. For an index, pass the names of its table, itself and its fields."""
        tag = _FNV_OFFSET_BASIS
        for byte in "\0".join(index_names or ()).encode():
            tag = (tag ^ byte) * _FNV_PRIME % 2**32
        self._label, self._types = label, tuple(types)
        self._tag = b"" if index_names is None else tag.to_bytes(4)

    def write(self, position: bytes) -> str:
        return _json.encode_bytes(position + self._tag)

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
            decoded = _json.decode_bytes(cursor)
            # Older SDKs wrote no tag.
            for position in (decoded.removesuffix(self._tag), decoded):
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
