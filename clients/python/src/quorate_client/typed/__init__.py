"""The runtime of the clients that `quorate client generate --lang python` writes."""

from ._client import AsyncClient, Client, CommandOptions, FollowOptions, QueryOptions, WatchOptions
from ._codec import Int64, Uint64
from ._messages import DecodeError, Event, Method, Rejection, Snapshot
from ._record import ABSENT, Record, is_absent
from ._streams import AsyncStream, AsyncWatch, Stream, Watch

__all__ = [
    "ABSENT",
    "AsyncClient",
    "AsyncStream",
    "AsyncWatch",
    "Client",
    "CommandOptions",
    "DecodeError",
    "Event",
    "FollowOptions",
    "Int64",
    "Method",
    "QueryOptions",
    "Record",
    "Rejection",
    "Snapshot",
    "Stream",
    "Uint64",
    "Watch",
    "WatchOptions",
    "is_absent",
]
