"""Write a replicated state machine as a class with typed methods.

    class Guests(Machine):
        visits = Table[str, int]("visits")

        @command
        def visit(self, ctx: Context, name: str) -> int:
            count = (self.visits.get(ctx, name) or 0) + 1
            self.visits.put(ctx, name, count)
            return count

Set `kind = "typed"` in quorate.toml. `quorate.typed.testing` runs a machine in unit tests.
"""

from .. import Caller
from ._access import User
from ._codec import NULL, Arguments, Int64, RemoteRecord, Uint64
from ._context import Context, Migration, QueryContext, ScheduledContext
from ._declarations import CallerKind, Event, Forbidden, InvalidArguments, Rejection, command, query, scheduled
from ._entries import Duplicate, IndexKeyTooLong
from ._http import HttpRequest, HttpResponse
from ._indexes import Index, IndexBuilding, IndexViolated, UniqueIndex
from ._machine import Machine
from ._messages import Message, Remote, callback
from ._outcomes import Applied, Outcome, Rejected, RemoteRejection, Unknown
from ._scans import Page, Row
from ._table import Table

__all__ = [
    "NULL",
    "Applied",
    "Arguments",
    "Caller",
    "CallerKind",
    "Context",
    "Duplicate",
    "Event",
    "Forbidden",
    "HttpRequest",
    "HttpResponse",
    "Index",
    "IndexBuilding",
    "IndexKeyTooLong",
    "IndexViolated",
    "Int64",
    "InvalidArguments",
    "Machine",
    "Message",
    "Migration",
    "Outcome",
    "Page",
    "QueryContext",
    "Rejected",
    "Rejection",
    "Remote",
    "RemoteRecord",
    "RemoteRejection",
    "Row",
    "ScheduledContext",
    "Table",
    "Uint64",
    "UniqueIndex",
    "Unknown",
    "User",
    "callback",
    "command",
    "query",
    "scheduled",
]
