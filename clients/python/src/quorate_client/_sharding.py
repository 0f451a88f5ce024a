"""The options for creating a sharded group."""

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Literal

from . import _validate
from ._errors import invalid
from ._proto import ranges_pb2 as pb

_PARTITIONINGS = {"ordered": pb.PARTITIONING_ORDERED, "hashed": pb.PARTITIONING_HASHED}
_THRESHOLDS = ("split_bytes", "split_millicores", "split_after_ms", "merge_after_ms")


@dataclass(frozen=True, slots=True)
class Sharding:
    """The initial ranges of a sharded group, and when they split and merge. `None` selects a default.

    Attributes:
        partitioning: Whether ranges own intervals of keys, or of their hashes. It cannot be changed later.
        split_at: For an ordered group, the keys at which the second and later ranges start.
        ranges: For a hashed group, the number of ranges.
        fixed: Whether ranges are split and merged only on request.
        split_bytes: The size above which a range is split.
        split_millicores: The load above which a range is split, in thousandths of a CPU core.
        split_after_ms: The time for which the load must stay above `split_millicores`.
        merge_after_ms: The time for which adjacent ranges must stay small and idle before they are merged.
    """

    partitioning: Literal["ordered", "hashed"]
    _: KW_ONLY
    split_at: Sequence[bytes | str] = ()
    ranges: int | None = None
    fixed: bool | None = None
    split_bytes: int | None = None
    split_millicores: int | None = None
    split_after_ms: int | None = None
    merge_after_ms: int | None = None


def encode(sharding: Sharding) -> pb.ShardingOptions:
    if sharding.partitioning not in _PARTITIONINGS:
        raise invalid(f"unknown partitioning {sharding.partitioning!r}: expected 'ordered' or 'hashed'")
    if isinstance(sharding.split_at, str | bytes):
        raise invalid("`split_at` must be a list of keys")
    options = pb.ShardingOptions(
        partitioning=_PARTITIONINGS[sharding.partitioning],
        split_at=map(_validate.routing_key, sharding.split_at),
    )
    if sharding.ranges is not None:
        options.ranges = _validate.integer("ranges", sharding.ranges, range(1, 2**32))
    if sharding.fixed is not None:
        options.policy.fixed = sharding.fixed
    for name in _THRESHOLDS:
        if (value := getattr(sharding, name)) is not None:
            setattr(options.policy, name, _validate.integer(name, value))
    return options
