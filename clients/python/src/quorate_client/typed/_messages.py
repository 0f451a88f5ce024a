"""The requests, results, events and rejections of a typed plugin."""

import json
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, ClassVar, cast, get_args

from .. import _types
from .._errors import Rejected, invalid
from . import _codec


@dataclass(eq=False)
class DecodeError(Exception):
    """A result or event does not have the generated type. A command that raises this was applied."""

    message: str
    payload: bytes

    def __str__(self) -> str:
        return f"{self.message}\n  remedy: generate the client again for the plugin that the group runs"


class Rejection[T](Rejected):
    """A typed plugin refused the request. The generated client has a subclass for each of its codes.

    Other codes, such as `INVALID_ARGUMENTS`, raise this class itself, with `data` as plain JSON. So does
    data that does not have the generated type.
    """

    code: str
    message: str
    data: T

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


@dataclass(frozen=True)
class Event[T]:
    """A decoded event. The generated client has a subclass for each topic."""

    topic: ClassVar[str]
    value: T
    position: _types.Position
    cursor: str
    range: int | None = None
    id: str = ""
    key: bytes | None = None


@dataclass(frozen=True)
class Snapshot[T]:
    """The result of a followed or live query as of log index `index`. It replaces all earlier items."""

    value: T
    index: int


@dataclass(frozen=True)
class Method[T]:
    """A command or query, with the type hints of its arguments and its result."""

    name: str
    args: object
    result: object

    def encode(self, args: object) -> bytes:
        """Returns the request. Raises `QuorateError` if an argument has no JSON form."""
        return self._encode(args, nulls=True)

    def _encode(self, args: object, *, nulls: bool) -> bytes:
        try:
            request = {"method": self.name, "args": _codec.encode(self.args, args, nulls=nulls)}
            # A retry with an idempotency key must have the same bytes, however its dicts were built.
            return json.dumps(
                request, ensure_ascii=False, allow_nan=False, separators=(",", ":"), sort_keys=True
            ).encode()
        except (TypeError, ValueError, RecursionError) as error:
            raise invalid(f"invalid arguments for `{self.name}`: {error}") from None

    def decode(self, payload: bytes) -> T:
        """Returns the result, or raises `DecodeError`."""
        return cast(T, _decode(self.result, payload, f"`{self.name}` succeeded, but its result"))


class Decoder:
    """Turns the library's events and rejections into a generated client's classes."""

    def __init__(
        self, events: Iterable[type[Event[Any]]], rejections: Iterable[type[Rejection[Any]]]
    ) -> None:
        self._events = {event.topic: event for event in events}
        self._rejections = {rejection.code: rejection for rejection in rejections}

    def item(self, item: object, query: Method[Any] | None) -> Any:
        """Decodes an item of a watch, or of a stream of `query`. Returns None for an unknown topic."""
        if isinstance(item, Rejected):
            return self._rejection(item)
        if query and isinstance(item, _types.Answer):
            return Snapshot(query.decode(item.payload), item.index)
        if not isinstance(item, _types.Event):
            return item
        if event := self._events.get(item.topic):
            value = _decode(_type_argument(event), item.payload, f"the event `{item.topic}`")
            return event(value, item.position, item.cursor, item.range, item.id, item.key)
        return None

    @contextmanager
    def rejections(self) -> Iterator[None]:
        try:
            yield
        except Rejected as rejected:
            raise self._rejection(rejected) from None

    def _rejection(self, rejected: Rejected) -> Rejected:
        with suppress(ValueError, RecursionError):
            match json.loads(rejected.payload):
                case {"code": str(code), "message": str(message), **rest}:
                    cls, data = Rejection, rest.get("data")
                    if known := self._rejections.get(code):
                        with suppress(ValueError):
                            cls, data = known, _codec.decode(_type_argument(known), data)
                    rejection: Rejection[Any] = cls(rejected.payload, rejected.position, rejected.repeated)
                    rejection.code, rejection.message, rejection.data = code, message, data
                    return rejection
        return rejected


def _type_argument(cls: Any) -> object:
    return get_args(cls.__orig_bases__[0])[0]


def _decode(hint: object, payload: bytes, what: str) -> Any:
    try:
        return _codec.decode(hint, json.loads(payload))
    except (ValueError, RecursionError) as error:
        raise DecodeError(f"{what} does not match the generated client: {error}", payload) from None
