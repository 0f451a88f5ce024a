"""What each kind of method can access. Writing requires a `Context` or a `Migration`."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Concatenate, ParamSpec, TypeVar, overload

from .. import Host, messages
from .._host import event_key, host
from ..store import Store
from . import _json, _keys, _messages, _scheduler
from ._access import User, current_user
from ._declarations import Event, Method
from ._http import HttpRequest, HttpResponse
from ._index_state import State
from ._messages import Message
from ._outcomes import Outcome
from ._untyped import UntypedStore

P = ParamSpec("P")
T = TypeVar("T")

_NO_ROUTE: tuple[object, bytes] = (object(), b"")
_UNREAD: State | None = None


@dataclass
class QueryContext(Host):
    """Read-only access. `Host` provides `caller()`, `group()`, `random()` and logging."""

    #: The value that scopes this call's tables and schedules, or "" if the method has no routing key.
    routing_key: str

    # Caches the routing key and its store prefix, which takes a host call. Not annotated, so not a field.
    _route = _NO_ROUTE
    # Caches the index state. A context lasts for one call, so a rollback cannot leave this outdated.
    _index_state = _UNREAD

    def user(self) -> User | None:
        """Returns the caller if it is an end user. Only a method whose `access` lists "user" can have one."""
        return current_user()


@dataclass
class Context(QueryContext):
    """The context of a command. All of its effects are undone if the command raises an exception."""

    #: The index of the log entry.
    index: int
    #: The command's zero-based position in the entry.
    ordinal: int
    #: The log time in milliseconds since the Unix epoch. It is the same on every replica and never decreases.
    time_ms: int

    # Not annotated, so that it is not a field of the dataclass.
    _has_event_key = False

    @property
    def time(self) -> datetime:
        """The log time, in UTC."""
        return _json.time_at(self.time_ms)

    def emit(self, event: Event[T], payload: T) -> None:
        """Sends an event to the group's watchers and consumers, under this call's routing key."""
        if not event._is_defined:
            raise event._undefined()
        if self.routing_key and not self._has_event_key:
            event_key().set(self.routing_key.encode())
            self._has_event_key = True
        host().emit(event.name, event._payload.dump(payload, event._payload_label))

    def schedule(
        self,
        id: str,
        time: datetime,
        method: Callable[Concatenate["ScheduledContext", P], None],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> None:
        """Calls a `@scheduled` method, such as `self.expire`, at `time` or later, under this routing key.

        Replaces the pending call with the same ID. A call that raises an exception is retried with backoff.
        """
        target = Method.of(method)
        if target is None or target.section != "scheduled":
            raise TypeError(f"{getattr(method, '__name__', method)!r} is not a @scheduled method")
        request = target.request(args, kwargs)
        _json.check_nesting(request)
        _scheduler.schedule(self.routing_key, _json.text(id), _json.milliseconds(time), self.time_ms, request)

    def cancel(self, id: str) -> None:
        """Cancels the pending call with this ID under this routing key, if there is one."""
        _scheduler.cancel(self.routing_key, _json.text(id))

    @overload
    def send(self, group: str, message: Message[T], /) -> None: ...
    @overload
    def send(
        self,
        group: str,
        message: Message[T],
        callback: Callable[Concatenate["ScheduledContext", Outcome[T], P], None],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> None: ...
    def send(self, group: str, message: Message[T], callback: Any = None, /, *args: Any, **kwargs: Any) -> None:
        """Sends a stub's command to the group `NAME` or `TENANT/NAME`, if and only if this call succeeds.

        A `@callback` method, such as `self.credited`, later gets the outcome and the other arguments, under this
        routing key. Raises `ValueError` for an invalid name, a message above 64 KiB, or arguments above 4 KiB.
        """
        _messages.send(self.routing_key, group, message, _messages.encode_tag(callback, args, kwargs, False))

    @overload
    def fetch(self, endpoint: str, request: HttpRequest, /) -> None: ...
    @overload
    def fetch(
        self,
        endpoint: str,
        request: HttpRequest,
        callback: Callable[Concatenate["ScheduledContext", Outcome[HttpResponse], P], None],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> None: ...
    def fetch(self, endpoint: str, request: HttpRequest, callback: Any = None, /, *args: Any, **kwargs: Any) -> None:
        """Sends an HTTP request to a gateway's endpoint, if and only if this call succeeds.

        The server can receive it more than once, and in any order. The callback and the limits are those of `send`.
        """
        _messages.fetch(self.routing_key, endpoint, request, _messages.encode_tag(callback, args, kwargs, True))


@dataclass
class ScheduledContext(Context):
    """The context of a scheduled method or a callback. It has no caller."""

    #: The number of this attempt, starting at 1.
    attempt: int

    # A callback's outcome and payload. Not annotated, so not a field.
    _answer = (messages.Outcome.UNKNOWN, b"")


@dataclass
class Migration(QueryContext):
    """The context of `Machine.migrate`. It can write to tables, but cannot emit events or schedule calls."""

    #: The state version of the stored data. After a rollback, it is higher than the machine's.
    from_version: int

    @property
    def store(self) -> Store:
        """The raw store, for adopting an untyped plugin's state. Ranges that start below 0xFE skip the SDK's keys."""
        return UntypedStore()

    def under(self, routing_key: str) -> "Migration":
        """Returns a context for the tables of another routing key."""
        return Migration(routing_key, self.from_version)

    def clear(self, table: str) -> None:
        """Deletes every row of a table, under every routing key. The table need not be declared."""
        for route in _keys.routes():
            _keys.clear_table(_keys.ROUTES + _keys.encode_route(route), table)

    def routing_keys(self) -> list[str]:
        """Returns the routing keys that have rows or scheduled calls, including "" for methods without one."""
        return list(_keys.routes())
