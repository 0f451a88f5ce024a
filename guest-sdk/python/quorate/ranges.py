"""Sharded groups. An unsharded group behaves like one ordered range with every key.

This module requires imports = ["range"] in quorate.toml. To let ranges split and merge, set exports = ["resharding"]
instead, and define two deterministic methods. Those of a memory machine have no `store`.

    def release(self, context, store, floor, size):
        return release_pairs(store, [KeySpace(b"n")], floor, size)

    def adopt(self, context, store, data):
        adopt_pairs(store, data)

`release` chooses a border at or above `floor`, removes the state of all positions from there upwards, and returns the
border and about `size` bytes of data. `adopt` adds that data to the state, and sets the timers that it needs. Their
context has the index 0, and cannot emit events. After an exception, the state is unchanged.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from heapq import merge

from . import Rejection, as_bytes
from ._host import key_range
from .store import Store, _end_of

__all__ = ["KeySpace", "adopt_pairs", "bounds", "owns", "position_of", "release_pairs", "routing_key"]

#: In a slice, each key and value follows its big-endian length, and `_END_OF_PAIRS` ends them.
_LENGTH_BYTES = 4
_END_OF_PAIRS = b"\xff" * _LENGTH_BYTES
#: Small pairs count as this size, which limits how long the interpreter blocks the range.
_PAIR_BYTES_MIN = 512

_OnPair = Callable[[bytes, bytes], object]


def routing_key() -> bytes | None:
    """Returns the routing key of the current command or query, if it has one."""
    key: bytes | None = key_range().key()
    return key


def position_of(key: bytes | str) -> bytes:
    """Returns the position of a routing key: the key itself, after eight bytes of its hash in a hashed group."""
    position: bytes = key_range().position(as_bytes(key))
    return position


def bounds() -> tuple[bytes, bytes | None]:
    """Returns the start (inclusive) and end (exclusive, or unbounded if None) of this range's positions."""
    start, end = key_range().bounds()
    return start, end


def owns(position: bytes) -> bool:
    """Returns whether this range owns a position."""
    start, end = bounds()
    return start <= position and (end is None or position < end)


@dataclass(frozen=True)
class KeySpace:
    """The store keys under one prefix. Each position has one pair, or any number if the space is nested."""

    prefix: bytes
    nested: bool = False

    def key(self, position: bytes) -> bytes:
        """Returns the store key of a position, or in a nested space, the prefix of its keys."""
        return self.prefix + (position.replace(b"\0", b"\0\xff") + b"\0\x01" if self.nested else position)

    def split(self, key: bytes) -> tuple[bytes, bytes]:
        """Returns the position and suffix of a store key. Raises `Rejection` if the key is not in this space."""
        if key.startswith(self.prefix):
            if not self.nested:
                return key[len(self.prefix) :], b""
            escaped, terminator, suffix = key[len(self.prefix) :].partition(b"\0\x01")
            if terminator:
                return escaped.replace(b"\0\xff", b"\0"), suffix
        raise Rejection(f"the store key {key!r} has no position")


def release_pairs(
    store: Store, spaces: Sequence[KeySpace], floor: bytes, size: int, released: _OnPair | None = None
) -> tuple[bytes, bytes]:
    """Removes the pairs of the highest positions, and returns the border and the slice.

    No prefix may start with another. `released` is called with each key and value, and must not write to `spaces`.
    """
    # Scans start at the range's end, below the tombstones of earlier slices.
    _, end = bounds()
    ends = [_end_of(space.prefix) if end is None else space.key(end) for space in spaces]

    def scan(index: int) -> Iterator[tuple[bytes, int, bytes, bytes]]:
        for key, value in store.range(spaces[index].key(floor), ends[index], reverse=True):
            yield spaces[index].split(key)[0], index, key, value

    border, changed = floor, set()
    fields: list[bytes] = []
    for position, index, key, value in merge(*map(scan, range(len(spaces))), reverse=True):
        if fields and size <= 0 and position != border:
            break
        border = position
        changed.add(index)
        fields += len(key).to_bytes(_LENGTH_BYTES), key, len(value).to_bytes(_LENGTH_BYTES), value
        size -= max(len(key) + len(value), _PAIR_BYTES_MIN)
        if released:
            released(key, value)
    else:
        border = floor
    for index in sorted(changed):
        store.delete_range(spaces[index].key(border), ends[index])
    return border, b"".join([*fields, _END_OF_PAIRS])


def adopt_pairs(store: Store, data: bytes, adopted: _OnPair | None = None) -> bytes:
    """Stores the pairs that `release_pairs` returned, and returns any bytes that the plugin appended to them.

    `adopted` is called with each key and value. Raises `Rejection` if the slice is truncated.
    """
    at = 0
    while not data.startswith(_END_OF_PAIRS, at):
        key, at = _read_field(data, at)
        value, at = _read_field(data, at)
        store.put(key, value)
        if adopted:
            adopted(key, value)
    return data[at + _LENGTH_BYTES :]


def _read_field(data: bytes, at: int) -> tuple[bytes, int]:
    start = at + _LENGTH_BYTES
    end = start + int.from_bytes(data[at:start])
    if end > len(data):
        raise Rejection("the slice is truncated")
    return data[start:end], end
