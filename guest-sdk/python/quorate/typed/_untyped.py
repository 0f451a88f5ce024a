"""The raw store during a migration."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..store import PAGE_PAIRS, Store, as_bytes

if TYPE_CHECKING:
    from .. import _Data

_RESERVED_START, _RESERVED_END = b"\xfe", b"\xff"


class UntypedStore(Store):
    """Skips the SDK's keys, so that adopting a whole store does not read or delete the rows just written."""

    def range(
        self, start: "_Data" = b"", end: "_Data | None" = None, *, reverse: bool = False, page: int = PAGE_PAIRS
    ) -> Iterator[tuple[bytes, bytes]]:
        ranges = _ranges(start, end)
        for bounds in reversed(ranges) if reverse else ranges:
            yield from super().range(*bounds, reverse=reverse, page=page)

    def delete_range(self, start: "_Data", end: "_Data | None" = None) -> None:
        for bounds in _ranges(start, end):
            super().delete_range(*bounds)


def _ranges(start: "_Data", end: "_Data | None") -> "list[tuple[_Data, _Data | None]]":
    if as_bytes(start) >= _RESERVED_START or (end is not None and as_bytes(end) <= _RESERVED_START):
        return [(start, end)]
    return [(start, _RESERVED_START), (_RESERVED_END, end)]
