"""Records with fields that can be absent or null."""

import dataclasses
import enum
from typing import Any


class _Marker(enum.Enum):
    ABSENT = enum.auto()

    def __repr__(self) -> str:
        return self.name


ABSENT: Any = _Marker.ABSENT
"""The default of a field that is both optional and nullable. The field is not sent, and reads as None."""


@dataclasses.dataclass(frozen=True, kw_only=True)
class Record:
    """The base class of a generated record that remembers which of its None fields are absent."""

    # A parameter, so that `dataclasses.replace` does not turn absent fields into nulls.
    _absent: dataclasses.InitVar[frozenset[str]] = frozenset()

    def __post_init__(self, _absent: frozenset[str]) -> None:
        state = vars(self)
        absent = frozenset(
            name for name, value in state.items() if value is ABSENT or (value is None and name in _absent)
        )
        state.update(dict.fromkeys(absent), _absent=absent)


def is_absent(record: Record, name: str) -> bool:
    """Returns whether a field that is both optional and nullable is absent, rather than null or set."""
    return name in vars(record)["_absent"]
