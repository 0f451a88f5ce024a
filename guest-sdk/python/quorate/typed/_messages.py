"""Declares the commands of other plugins and the callbacks of this one, and sends messages."""

import inspect
import re
import struct
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Generic, TypeVar, get_args, get_origin

from .. import _check_result
from .. import messages as raw
from . import _json
from ._codec import Codec, defining, derive, unalias
from ._declarations import ROUTING_KEY_BYTES_MAX, Decorator, Method, check_name
from ._http import ENDPOINT_PREFIX, HttpRequest, HttpResponse, decode_response, encode_request
from ._json import Mismatch
from ._outcomes import Applied, Rejected, Unknown, decode_outcome

A = TypeVar("A")
T = TypeVar("T")

COMMAND_BYTES_MAX = 64 << 10
TAG_BYTES_MAX = 4 << 10
#: The first byte of a stored answer, with which no request starts.
ANSWER = b"\x00"

#: `ANSWER`, the outcome's number and the tag's length.
_ANSWER_HEADER = struct.Struct(">cBI")
_OUTCOMES = list(raw.Outcome)
_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_GROUP = re.compile(f"({_NAME.pattern}/)?{_NAME.pattern}")
_NAME_RULE = "a name has 1 to 63 lowercase letters, digits and inner hyphens"


@dataclass(frozen=True)
class Message(Generic[T]):
    """An encoded command whose result is a `T`, and its routing key. A stub creates it for `Context.send`."""

    key: bytes
    command: bytes


class Remote(Generic[A, T]):
    """A command of another plugin, with the types of its arguments and its result. Call it to get a `Message`.

    Declare it at the top level of a module: `credit = Remote[CreditArgs, int]("credit", routing_key="account")`.
    """

    def __init__(self, name: str, *, routing_key: str | None = None) -> None:
        self.name, self._routing_key = check_name(name), routing_key
        _UNDEFINED.append(self)

    @cached_property
    def _args(self) -> Codec:
        # The types are not yet available in the constructor.
        with defining(f"the remote command `{self.name}`"):
            if not (types := get_args(getattr(self, "__orig_class__", None))):
                raise TypeError(f'add the types, as in Remote[Args, Result]("{self.name}")')
            return derive(types[0])

    def __call__(self, args: A, /) -> Message[T]:
        try:
            fields = self._args.encode(args)
            if not isinstance(fields, dict):
                raise Mismatch("expected a dataclass or a dict")
        except Mismatch as error:
            raise TypeError(f"invalid arguments of `{self.name}`: {error}") from None
        key = b""
        if self._routing_key is not None:
            route = fields.get(self._routing_key)
            if not isinstance(route, str) or not 1 <= len(key := route.encode()) <= ROUTING_KEY_BYTES_MAX:
                raise ValueError(
                    f"the routing key `{self._routing_key}` of `{self.name}` must be a string of 1 to "
                    f"{ROUTING_KEY_BYTES_MAX} bytes"
                )
        return Message(key, b'{"method":"%b","args":%b}' % (self.name.encode(), _json.dump(fields)))


_UNDEFINED: list[Remote[Any, Any]] = []


def define_remotes() -> None:
    """Derives the codecs of all remote commands during the build, where that costs no fuel."""
    while _UNDEFINED:
        _ = _UNDEFINED.pop()._args


class Callback(Method):
    """A method that takes an `Outcome[T]` between its context and its arguments."""

    def _take_arguments(self, parameters: list[inspect.Parameter], hints: dict[str, Any]) -> list[inspect.Parameter]:
        cases = get_args(unalias(hints.get(parameters[0].name))) if parameters else ()
        by_class = {get_origin(case) or case: get_args(case) for case in cases}
        if by_class.keys() != {Applied, Rejected, Unknown} or not by_class[Applied]:
            raise TypeError("the parameters must start with `self, ctx: ScheduledContext, outcome: Outcome[RESULT]`")
        (result,) = by_class[Applied]
        self.is_http = unalias(result) is HttpResponse
        self.reply = derive(result)
        return parameters[1:]

    def run(self, machine: object, ctx: Any, record: Any) -> bytes:
        outcome, payload = ctx._answer
        decoded = decode_outcome(outcome, payload, decode_response if self.is_http else self._decode_reply)
        result = self._function(machine, ctx, decoded, **({self._spread: record} if self._spread else record))
        _check_result(result)
        return self.result.dump(result, self._result_label)

    def _decode_reply(self, reply: bytes) -> Any:
        return self.reply.load(_json.parse_untrusted(reply))


#: Decorates a method for `Context.send` and `Context.fetch`. It takes a `ScheduledContext` and an `Outcome[T]`.
callback = Decorator("callbacks", Callback)


def encode_tag(function: object, args: tuple[object, ...], kwargs: dict[str, object], is_http: bool) -> bytes:
    if function is None:
        if args or kwargs:
            raise TypeError("these arguments need a callback; pass it by position, after the message")
        return b""
    target = Method.of(function)
    if not isinstance(target, Callback) or not inspect.ismethod(function):
        raise TypeError(f"{getattr(function, '__name__', function)!r} is not a @callback method of `self`")
    if target.is_http != is_http:
        raise TypeError(f"the callback `{target.name}` must {'' if is_http else 'not '}take an Outcome[HttpResponse]")
    tag = target.request(args, kwargs)
    if len(tag) > TAG_BYTES_MAX:
        raise ValueError(f"a call of `{target.name}` is limited to {TAG_BYTES_MAX} bytes; keep large values in a table")
    _json.check_nesting(tag)
    return tag


def check_group(name: str) -> None:
    if not isinstance(name, str) or not _GROUP.fullmatch(name):
        raise ValueError(
            f"invalid group {name!r:.140}; use NAME or TENANT/NAME, or `fetch` for an endpoint; {_NAME_RULE}"
        )


def endpoint_destination(name: str) -> str:
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise ValueError(f"invalid endpoint {name!r:.80}; {_NAME_RULE}")
    return ENDPOINT_PREFIX + name


def send(origin: str, group: str, message: Message[Any], tag: bytes) -> None:
    check_group(group)
    if not isinstance(message, Message):
        raise TypeError(f"expected a Message such as `Bank.credit(...)`, not {type(message).__name__}")
    _send(origin, group, message.key, message.command, tag)


def fetch(origin: str, endpoint: str, request: HttpRequest, tag: bytes) -> None:
    _send(origin, endpoint_destination(endpoint), b"", encode_request(request), tag)


def _send(origin: str, to: str, key: bytes, command: bytes, tag: bytes) -> None:
    if len(command) > COMMAND_BYTES_MAX:
        raise ValueError(f"the message to {to} has {len(command)} bytes, but the limit is {COMMAND_BYTES_MAX}")
    raw.send(origin=origin, to=to, key=key, command=command, tag=tag)


def encode_answer(answer: raw.Answer) -> bytes:
    return _ANSWER_HEADER.pack(ANSWER, _OUTCOMES.index(answer.outcome), len(answer.tag)) + answer.tag + answer.payload


def decode_answer(stored: bytes) -> tuple[bytes, tuple[raw.Outcome, bytes]]:
    """Returns the tag, and the outcome with its payload."""
    _, number, tag_bytes = _ANSWER_HEADER.unpack_from(stored)
    end = _ANSWER_HEADER.size + tag_bytes
    return stored[_ANSWER_HEADER.size : end], (_OUTCOMES[number], stored[end:])
