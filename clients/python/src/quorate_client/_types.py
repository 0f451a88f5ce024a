"""The values that calls return."""

from dataclasses import dataclass
from typing import Literal

Consistency = Literal["linearizable", "lease", "bounded", "local"]


class _Payload:
    __slots__ = ()
    payload: bytes

    @property
    def text(self) -> str:
        """The payload, decoded as UTF-8."""
        return self.payload.decode()


@dataclass(frozen=True, slots=True, order=True)
class Position:
    """A command's place in its group's log.

    Attributes:
        index: The index of the log entry.
        ordinal: The command's zero-based position within the entry.
        time_ms: The leader's timestamp, in milliseconds since the Unix epoch.
    """

    index: int
    ordinal: int
    time_ms: int


@dataclass(frozen=True, slots=True)
class Reply(_Payload):
    """The plugin's reply to a command. If `repeated`, it is the stored reply to an earlier attempt."""

    payload: bytes
    position: Position
    repeated: bool


@dataclass(frozen=True, slots=True)
class Answer(_Payload):
    """The plugin's answer to a query, which reflects the log up to and including `index`."""

    payload: bytes
    index: int


@dataclass(frozen=True, slots=True)
class Snapshot(Answer):
    """The answer to a follower's query. It replaces all state derived from earlier items."""


@dataclass(frozen=True, slots=True)
class Event(_Payload):
    """An event that the plugin emitted. Use the opaque `cursor` to resume after it or to acknowledge it.

    In a sharded group, `range` is the ID of the range to whose log `position` refers.

    `id` is the same in every delivery, so it suits as an idempotency key. From a node before 0.4.0, only the
    retained events of an unsharded group have one. `key` is the command's routing key, if it is known.
    """

    topic: str
    payload: bytes
    position: Position
    cursor: str
    range: int | None = None
    id: str = ""
    key: bytes | None = None


@dataclass(frozen=True, slots=True)
class Gap:
    """Events may have been skipped. `count` is a lower bound over all topics, or 0 if it is unknown."""

    count: int


@dataclass(frozen=True, slots=True)
class Progress:
    """All matching events up to `cursor` have been delivered."""

    cursor: str


@dataclass(frozen=True, slots=True)
class Consumer:
    """A named position in a group's retained events.

    Attributes:
        name: The consumer's name.
        cursor: The cursor up to which events are acknowledged.
        pending_events: The number of unacknowledged events.
        pending_bytes: The storage that those events hold.
        oldest_pending_ms: The time of the oldest one, in milliseconds since the Unix epoch.
    """

    name: str
    cursor: str
    pending_events: int
    pending_bytes: int
    oldest_pending_ms: int | None
