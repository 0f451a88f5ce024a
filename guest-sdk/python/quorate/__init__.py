"""Write a replicated state machine in Python.

Every replica applies the same committed commands in log order, so a state machine must be deterministic. In
`machine.py`, define one subclass of `StoreMachine` (see `quorate.store`) or `MemoryMachine` (see `quorate.memory`). If
in doubt, start with a store machine. For typed methods and tables instead of bytes, see `quorate.typed`.

Commands, queries, keys and values arrive as `bytes`. Outputs can also be `str`, which is encoded as UTF-8. `apply` and
`query` return the reply, or raise `Rejection` to reject the request. Any other exception fails the command with
TRAPPED and leaves the state unchanged. Its traceback is written to the node's log.

A machine may depend only on its state, its parameters and its context. `time.time()` returns the log time,
`context.random()` returns random numbers, and `print(..., flush=True)` writes to the node's log. Files, the network
and threads are unavailable.
"""

import operator
from dataclasses import dataclass
from typing import SupportsBytes, TypeAlias

from ._host import caller as _caller
from ._host import event_key as _event_key
from ._host import host as _host

__all__ = ["Callback", "Caller", "Context", "Group", "Host", "Rejection", "as_bytes", "from_ordered", "ordered"]

_Data: TypeAlias = bytes | bytearray | memoryview | SupportsBytes | str | int


class Rejection(Exception):
    """An application-level error. Raise it to reject a request: the client receives its text or bytes. A store
    machine's writes are discarded. A memory machine must raise it before it modifies its state."""

    def __init__(self, answer: _Data | None = b"") -> None:
        super().__init__(answer)
        self.answer = as_bytes(answer)


def as_bytes(value: _Data | None) -> bytes:
    """Encodes a `str` as UTF-8, an `int` as its digits and `None` as no bytes. Bytes-like objects and objects with
    `__bytes__` give their bytes. Any other value raises `TypeError`."""
    if value is None:
        return b""
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, int):
        return str(value).encode()
    if isinstance(value, bytes) or hasattr(value, "__bytes__"):
        return bytes(value)
    try:
        # `bytes(value)` would also accept any iterable of small integers, such as [12, 13] or {}.
        return bytes(memoryview(value))
    except TypeError:
        raise TypeError(
            f"expected bytes, str, int or None, not {type(value).__name__}; "
            "encode it first, for example with json.dumps"
        ) from None


def _check_result(result: object) -> None:
    """The result of `fired`, `load` or `migrate` is ignored, so a returned exception would count as success."""
    if isinstance(result, BaseException):
        raise TypeError(f"an exception was returned instead of raised: {result!r}")


def _unsigned(name: str, value: int, bits: int = 64) -> int:
    """Checks an argument of a host function, because the bindings abort on an invalid one without a traceback."""
    if not 0 <= operator.index(value) < 1 << bits:
        raise ValueError(f"`{name}` must be an unsigned {bits}-bit integer, not {value}")
    return value


def ordered(number: int) -> bytes:
    """Encodes an unsigned integer as 8 big-endian bytes, so that keys sort in numeric order."""
    return number.to_bytes(8, "big")


def from_ordered(encoded: bytes) -> int:
    """Decodes 8 bytes produced by `ordered`."""
    return int.from_bytes(encoded[:8], "big")


class Group:
    """The ID and name (TENANT/NAME) of the group that the machine runs in."""

    __slots__ = ("id", "name")

    def __init__(self, id: int, name: str) -> None:
        self.id = id
        self.name = name


@dataclass(frozen=True)
class Caller:
    """The token that authenticated a request. A token of the whole cluster has no tenant."""

    tenant: "str | None"
    name: str
    role: str


class Host:
    """Host functions that are available in every call."""

    __slots__ = ()

    def group(self) -> Group:
        group = _host().group()
        return Group(group.id, group.name)

    def caller(self) -> Caller | None:
        """Returns the `Caller` of this command or query, which a client cannot forge. Returns None without
        authentication, and in timers, migrations and callbacks. An untyped plugin must list "caller" under `imports`
        in quorate.toml."""
        found = _caller().get()
        return None if found is None else Caller(found.tenant, found.name, found.role)

    def random(self) -> int:
        """Returns the next pseudorandom 64-bit integer. It is the same on every replica, so do not use it for
        secrets."""
        return _host().random()  # type: ignore[no-any-return]

    def trace(self, line: object) -> None:
        """Writes a message to the node's log. `debug`, `info`, `warn` and `error` log at the other levels."""
        self._log("TRACE", line)

    def debug(self, line: object) -> None:
        self._log("DEBUG", line)

    def info(self, line: object) -> None:
        self._log("INFO", line)

    def warn(self, line: object) -> None:
        self._log("WARN", line)

    def error(self, line: object) -> None:
        self._log("ERROR", line)

    def _log(self, level: str, line: object) -> None:
        host = _host()
        host.log(host.Level[level], str(line).encode(errors="backslashreplace").decode())


class Context(Host):
    """The log position and host functions that are available to a command, timer or answer handler."""

    __slots__ = ("index", "ordinal", "time_ms")

    def __init__(self, index: int, ordinal: int, time_ms: int) -> None:
        #: The index of the log entry.
        self.index = index
        #: The command's zero-based position in the entry.
        self.ordinal = ordinal
        #: The log time in milliseconds since the Unix epoch. It is the same on every replica and never decreases.
        self.time_ms = time_ms

    def emit(self, topic: str, payload: _Data | None = b"") -> None:
        """Emits an event to the group's watchers. It is discarded if the command is rejected or traps."""
        if not isinstance(topic, str):
            raise TypeError(f"a topic must be a str, not {type(topic).__name__}")
        topic.encode()  # Raises for an unpaired surrogate, on which the bindings would abort.
        _host().emit(topic, as_bytes(payload))

    def set_event_key(self, key: _Data) -> None:
        """Sets the routing key, of at most 4,096 bytes, of all events of this call. The last key counts, and a
        command's own routing key takes precedence. Requires "event-key" under `imports` in quorate.toml."""
        _event_key().set(as_bytes(key))

    def set_timer(self, id: int, at_ms: int) -> None:
        """Schedules a call to `fired` at log time `at_ms`. Replaces any timer with the same ID."""
        _host().set_timer(_unsigned("id", id), _unsigned("at_ms", at_ms))

    def cancel_timer(self, id: int) -> None:
        """Cancels a timer. Does nothing if the timer is not set."""
        _host().cancel_timer(_unsigned("id", id))


class Callback(Host):
    """Host functions that are available in a lifecycle callback."""

    __slots__ = ()

    def propose(self, command: _Data | None) -> None:
        """Proposes a command. Traps unless this replica is the leader."""
        _host().propose(as_bytes(command))
