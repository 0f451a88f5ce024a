"""Maps routing keys to ranges. This module does no I/O."""

import hashlib
from bisect import bisect_left, bisect_right
from collections.abc import Mapping

from ._errors import local_error
from ._proto import ranges_pb2 as pb
from ._proto.quorate_pb2 import Route as KeyRoute

_HASH_BYTES = 8


def range_id(name: str) -> int | None:
    """Returns the ID in a range's name, `tenant/name:ID`, or None for a group's name."""
    suffix = name.partition(":")[2]
    return int(suffix) if suffix.isdecimal() else None


class RangeMap:
    """Covers every key, but may be out of date. An unsharded group is one range with the group's name."""

    def __init__(self, group: str, listed: pb.ListRangesResponse) -> None:
        self._sharded = listed.HasField("sharding")
        self._hashed = listed.sharding.partitioning == pb.PARTITIONING_HASHED
        # Each range ends where the next one starts.
        self._starts, self._names = [b""], [group]
        if self._sharded:
            owners = [each for each in listed.ranges if each.HasField("bounds")]
            self._starts, self._names = [each.bounds.start for each in owners], [each.name for each in owners]
            known = self._hashed or listed.sharding.partitioning == pb.PARTITIONING_ORDERED
            if not known or self._starts[:1] != [b""]:
                raise local_error("INTERNAL", "the node returned a range map that this client cannot use")

    def owner(self, route: KeyRoute) -> str:
        return self._names[self._reached(route, self._starts) - 1]

    def redirect(self, route: KeyRoute, refused_by: str, metadata: Mapping[str, str]) -> None:
        """Applies the redirect in an error's metadata, if it has one that is news to this map."""
        try:
            # A node omits a very long end. The neighbor then gets the whole interval, and refuses the rest.
            end, neighbor = bytes.fromhex(metadata.get("range_end", "")), metadata["neighbor"]
        except KeyError, ValueError:
            return
        index = self._reached(route, self._starts) - 1
        if not (self._sharded and self._names[index] == refused_by and self._reached(route, [end])):
            return
        if end > self._starts[index]:
            index += 1
            self._starts.insert(index, end)
            self._names.insert(index, neighbor)
        else:
            self._names[index] = neighbor
        if self._names[index + 1 : index + 2] == [neighbor]:
            del self._starts[index + 1], self._names[index + 1]

    def _reached(self, route: KeyRoute, borders: list[bytes]) -> int:
        """Counts the sorted borders at or below the position that `route` selects."""
        key = route.key
        position = hashlib.sha256(key).digest()[:_HASH_BYTES] + key if self._hashed else key
        if route.before:
            return bisect_left(borders, position) if key else len(borders)
        return bisect_right(borders, position)
