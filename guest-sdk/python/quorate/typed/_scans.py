"""Bounds and pages, which tables and indexes share."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Generic, TypeVar

from ..store import KEY_BYTES_MAX
from ._declarations import InvalidArguments
from ._keys import AFTER_PARTS, STORE, end_of

K = TypeVar("K")
V = TypeVar("V")

PAGE_ROWS_DEFAULT = 100
PAGE_ROWS_MAX = 1000
PAGE_BYTES_MAX = 64 << 10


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


def interval(
    base: bytes, encode: Callable[[object], bytes], prefix: object, gt: object, gte: object, lt: object, lte: object
) -> tuple[bytes, bytes]:
    """Returns the first store key of a scan, and the key below which it ends."""
    start = base + encode(prefix)
    end = start + AFTER_PARTS
    if gt is not None:
        start = max(start, base + encode(gt) + AFTER_PARTS)
    if gte is not None:
        start = max(start, base + encode(gte))
    if lt is not None:
        end = min(end, base + encode(lt))
    if lte is not None:
        end = min(end, base + encode(lte) + AFTER_PARTS)
    return start, end


def page_limit(limit: int | None) -> int:
    if limit is None:
        return PAGE_ROWS_DEFAULT
    if not 1 <= limit <= PAGE_ROWS_MAX:
        raise InvalidArguments(f"limit: expected 1 to {PAGE_ROWS_MAX}", field="limit")
    return limit


def scan(start: bytes, end: bytes, reverse: bool, batch: int) -> Iterator[tuple[bytes, bytes]]:
    """Yields the pairs of an interval, which may be empty, or have bounds that are too long for the host."""
    if start >= end:
        return iter(())
    if len(start) <= KEY_BYTES_MAX and len(end) <= KEY_BYTES_MAX:
        return STORE.range(start, end, reverse=reverse, page=batch)
    wider_end = end if len(end) <= KEY_BYTES_MAX else end_of(end[:KEY_BYTES_MAX])
    return _within(start, end, STORE.range(start[:KEY_BYTES_MAX], wider_end, reverse=reverse, page=batch))


def _within(start: bytes, end: bytes, pairs: Iterator[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
    return (pair for pair in pairs if start <= pair[0] < end)
