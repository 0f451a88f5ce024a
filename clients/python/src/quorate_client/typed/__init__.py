"""The runtime of the clients that `quorate client generate --lang python` writes."""

from ._client import AsyncClient, Client, CommandOptions, FollowOptions, QueryOptions, WatchOptions
from ._codec import Int64, Uint64
from ._messages import DecodeError, Event, Method, Rejection, Snapshot
from ._streams import AsyncStream, AsyncWatch, Stream, Watch

__all__ = [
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
    "Rejection",
    "Snapshot",
    "Stream",
    "Uint64",
    "Watch",
    "WatchOptions",
]
