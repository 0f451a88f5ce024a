"""The runtime of the clients that `quorate client generate --lang python` writes."""

from ._client import (
    AsyncClient,
    Client,
    CommandOptions,
    FollowOptions,
    LiveOptions,
    QueryOptions,
    WatchOptions,
)
from ._codec import Int64, Uint64
from ._messages import DecodeError, Event, Method, Rejection, Snapshot
from ._record import ABSENT, Record, is_absent
from ._streams import AsyncLive, AsyncStream, AsyncWatch, Live, Stream, Watch

__all__ = [
    "ABSENT",
    "AsyncClient",
    "AsyncLive",
    "AsyncStream",
    "AsyncWatch",
    "Client",
    "CommandOptions",
    "DecodeError",
    "Event",
    "FollowOptions",
    "Int64",
    "Live",
    "LiveOptions",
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
