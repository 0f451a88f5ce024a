"""Runs a typed machine in unit tests, without a node or WebAssembly."""

import random
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import is_dataclass
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any, Concatenate, ParamSpec, TypeVar, cast
from unittest.mock import patch

from .. import Caller, Group, messages
from .. import store as raw
from ..store import KEY_BYTES_MAX
from . import _json
from ._builds import UPGRADE_TIMER
from ._codec import derive
from ._context import Context
from ._declarations import Event, Method, Rejection, encode_rejection
from ._keys import CALLS, ROUTED, ROUTES, STORE
from ._machine import Dispatcher, Machine
from ._messages import ANSWER, Callback, Message
from ._network import PAYLOAD_BYTES_MAX, TENANT, Network, Sent, encode_response
from ._scheduler import HEADER, SLOTS

# The type variables are part of the released API.
__all__ = ["Harness", "Network", "P", "Sent", "T"]

P = ParamSpec("P")
T = TypeVar("T")

#: The default of a group's `timer_delay_ms_min`.
_TIMER_DELAY_MS = 10
#: The host's `range` interface.
_UNSHARDED = SimpleNamespace(key=lambda: None, position=lambda key: key, bounds=lambda: (b"", None))


class Harness:
    """One group in memory, with the SDK's real codecs, tables, indexes and scheduler.

    A call that raises an exception is rolled back, and the exception propagates. Fuel and most group limits are not
    enforced. Harnesses are independent, but only one thread may use them.

    Attributes:
        caller: The caller of later commands and queries.
        logs: The machine's log lines, as `LEVEL message`.
        store: The raw store.
    """

    def __init__(
        self, machine: type[Machine], *, time: datetime = datetime(2026, 1, 1, tzinfo=UTC), seed: int = 0
    ) -> None:
        self.caller: Caller | None = None
        self.logs: list[str] = []
        self.store: dict[bytes, bytes] = {}
        self._dispatcher = Dispatcher(machine)
        self._time_ms = _json.milliseconds(time)
        self._group = Group(1, f"{TENANT}/group")
        self._pending: list[Sent] = []
        self._index = 0
        self._user: Caller | None = None
        self._claims = "{}"
        self._random = random.Random(seed)
        self._timers: dict[int, int] = {}
        self._events: list[tuple[str, bytes]] = []
        # Every key that was passed to `event-key.set`, also by calls that failed.
        self._event_keys: list[bytes] = []

    @property
    def time(self) -> datetime:
        """The log time, which only `advance` changes."""
        return _json.time_at(self._time_ms)

    def set_user(self, issuer: str, subject: str, claims: dict[str, Any] | None = None) -> None:
        """Sets `caller` to an end user of the group's tenant."""
        self._claims = _json.dump(claims or {}).decode()
        self.caller = self._user = Caller(self._group.name.partition("/")[0], f"user:{issuer}:{subject}", "user")

    def call(self, method: Callable[Concatenate[Any, Context, P], T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Runs a command or query, as in `call(Counters.add, "tea", amount=2)`, and returns its result."""
        target = Method.of(method)
        if target is None:
            raise TypeError(f"{method!r} is not a @command or a @query")
        send = self.query if target.section == "queries" else self.submit
        return cast(T, target.result.load(_json.parse(send(target.request(args, kwargs)))))

    def submit(self, request: bytes) -> bytes:
        """Applies an encoded command, and returns the encoded result."""
        with self._transaction(self.caller):
            return self._dispatcher.apply(self._next_entry(), STORE, request)

    def query(self, request: bytes) -> bytes:
        """Runs an encoded query, and returns the encoded result."""
        with self._transaction(self.caller):
            return self._dispatcher.query(raw.Host(), STORE, request)

    def events(self, event: Event[T]) -> list[T]:
        """Returns all payloads of this event so far, oldest first."""
        return [event._payload.load(_json.parse(payload)) for topic, payload in self._events if topic == event.name]

    def advance(self, duration: timedelta) -> None:
        """Advances the log time, and runs the scheduled calls that become due, up to 32 per 10 ms.

        A build of indexes takes one step per 10 ms.

        If a call raises an exception, time stops there and the exception propagates. Advance again for the retry.
        """
        if duration < timedelta():
            raise ValueError("the log time cannot decrease")
        end_ms = self._time_ms + duration // _json.MILLISECOND
        while due := [(at_ms, id) for id, at_ms in self._timers.items() if at_ms <= end_ms]:
            self._time_ms, id = min(due)
            del self._timers[id]
            with self._transaction(None):
                self._dispatcher.fired(self._next_entry(), STORE, id)
        self._time_ms = end_ms

    def upgrade(self, machine: type[Machine]) -> None:
        """Switches to another machine. Runs its `migrate` if the state versions differ.

        If the indexes differ, this takes the first step of their build, and `advance` takes the others.
        """
        dispatcher = Dispatcher(machine)
        with self._transaction(None, dispatcher):
            dispatcher.fired(raw.Context(self._index, 0, self._time_ms), STORE, UPGRADE_TIMER)
            if dispatcher.state_version != self._dispatcher.state_version:
                dispatcher.migrate(STORE, self._dispatcher.state_version)
        self._dispatcher = dispatcher

    @property
    def pending(self) -> list[Sent]:
        """The messages that have no outcome yet, oldest first. Answer them here, or deliver them with a `Network`."""
        return list(self._pending)

    def answer_applied(self, sent: Sent, result: object = None) -> None:
        """Like `answer`, with a result of the type that the callback takes."""
        method = self._dispatcher._methods.get(sent.callback or "")
        if not isinstance(method, Callback):
            reply = b""
        else:
            reply = encode_response(result) if method.is_http else method.reply.dump(result, "result")
        self.answer(sent, messages.Outcome.REPLY, reply)

    def answer_rejected(self, sent: Sent, code: str, message: str = "", data: object = None) -> None:
        """Like `answer`, with a rejection. `data` is a dataclass or plain JSON."""
        data = derive(type(data) if is_dataclass(data) else Any).encode(data)
        self.answer(sent, messages.Outcome.REJECTION, _json.dump({"code": code, "message": message, "data": data}))

    def answer_unknown(self, sent: Sent) -> None:
        """Like `answer`, with the outcome unknown."""
        self.answer(sent, messages.Outcome.UNKNOWN)

    def answer(self, sent: Sent, outcome: messages.Outcome, payload: bytes = b"") -> None:
        """Gives a pending message a raw outcome, and advances the time until its callback has run, usually 10 ms."""
        self._record_answer(sent, outcome, payload)
        while self._has_callbacks():
            self._tick()

    def _record_answer(self, sent: Sent, outcome: messages.Outcome, payload: bytes) -> None:
        if sent not in self._pending:
            raise ValueError(f"this message to {sent.to} is not pending in this group")
        if outcome is messages.Outcome.REPLY and len(payload) > PAYLOAD_BYTES_MAX:
            outcome, payload = messages.Outcome.LONG_REPLY, b""
        if sent.tag:
            answer = messages.Answer(sent.origin.encode(), sent.tag, outcome, payload[:PAYLOAD_BYTES_MAX])
            with self._transaction(None):
                self._dispatcher.answered(self._next_entry(), STORE, answer)
        self._pending.remove(sent)

    def _has_callbacks(self) -> bool:
        """Returns whether a callback awaits its first attempt, or an exception has interrupted a batch of calls."""
        return any(id < SLOTS for id in self._timers) or any(
            value.startswith(ANSWER, HEADER.size)
            and HEADER.unpack_from(value)[1] == 0
            and key.startswith(ROUTES)
            and ROUTED.split(key)[1].startswith(CALLS)
            for key, value in self.store.items()
        )

    def _tick(self) -> None:
        self.advance(_TIMER_DELAY_MS * _json.MILLISECOND)

    def _receive(self, caller: Caller, message: Message[Any]) -> tuple[messages.Outcome, bytes]:
        try:
            with self._transaction(caller), patch.object(_UNSHARDED, "key", lambda: message.key or None):
                return messages.Outcome.REPLY, self._dispatcher.apply(self._next_entry(), STORE, message.command)
        except Rejection as rejection:
            return messages.Outcome.REJECTION, encode_rejection(rejection)
        except Exception as error:
            self.logs.append(f"ERROR a message from {caller.name} trapped: {error!r}")
            return messages.Outcome.TRAPPED, b""

    def _next_entry(self) -> raw.Context:
        self._index += 1
        return raw.Context(self._index, 0, self._time_ms)

    @contextmanager
    def _transaction(self, caller: Caller | None, dispatcher: Dispatcher | None = None) -> Iterator[None]:
        (dispatcher or self._dispatcher).bind_tables()
        store, timers, events = _Store(self.store), dict(self._timers), list(self._events)
        sent: list[Sent] = []

        def send(origin: bytes, to: str, key: bytes, command: bytes, tag: bytes) -> None:
            sent.append(Sent(origin.decode(), to, Message(key, command), tag))

        def claims() -> str | None:
            if caller is None or caller.role != "user":
                return None
            return self._claims if caller is self._user else "{}"

        def set_timer(id: int, at_ms: int) -> None:
            # Slots fire without the minimum delay, so that advancing exactly to a call's time runs it.
            timers[id] = max(at_ms, self._time_ms + (_TIMER_DELAY_MS if id >= SLOTS else 0))

        host = SimpleNamespace(
            Level={level: level for level in ("TRACE", "DEBUG", "INFO", "WARN", "ERROR")},
            log=lambda level, line: self.logs.append(f"{level} {line}"),
            group=lambda: self._group,
            random=lambda: self._random.getrandbits(64),
            emit=lambda topic, payload: events.append((topic, payload)),
            set_timer=set_timer,
        )
        try:
            with patch.multiple(
                sys.modules["quorate._host"],
                _host=host,
                _store=store,
                _caller=SimpleNamespace(get=lambda: caller),
                _user=SimpleNamespace(claims=claims),
                _outbox=SimpleNamespace(send=send),
                _range=_UNSHARDED,
                _event_key=SimpleNamespace(set=self._event_keys.append),
            ):
                yield
        except raw.Rejection as rejection:
            raise rejection.__cause__ or rejection from None
        self.store, self._timers, self._events = dict(store), timers, events
        self._pending += sent


class _Store(dict[bytes, bytes]):
    """The host's `store` interface."""

    def put(self, key: bytes, value: bytes) -> None:
        self[key] = value

    def delete(self, key: bytes) -> None:
        self.pop(key, None)

    def delete_range(self, start: bytes, end: bytes | None) -> None:
        for pair in self.scan(start, end, len(self), False):
            del self[pair.key]

    def scan(self, start: bytes, end: bytes | None, limit: int, reverse: bool) -> list[SimpleNamespace]:
        if max(len(start), len(end or b"")) > KEY_BYTES_MAX:
            raise ValueError(f"a key is limited to {KEY_BYTES_MAX} bytes")
        keys = sorted((key for key in self if start <= key and (end is None or key < end)), reverse=reverse)
        return [SimpleNamespace(key=key, value=self[key]) for key in keys[:limit]]
