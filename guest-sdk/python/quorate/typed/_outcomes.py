"""What a callback learns about its message. Constructing an outcome never fails, whatever the receiver sent."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import Any, ClassVar, Generic, Literal, Self, TypeAlias, TypeVar, cast, get_args, get_origin

from .. import messages as raw
from . import _json
from ._codec import Codec, defining, derive
from ._json import Mismatch

T = TypeVar("T")

_SURROGATE = re.compile(r"[\ud800-\udfff]")
#: Stands for data that was not parsed.
_TOO_DEEP = object()


class RemoteRejection(Generic[T]):
    """Why a message was not applied. `code` is the receiver's own, or `$TRAPPED`, `$REFUSED` or `$UNTYPED`.

    A stub has a subclass for each of the receiver's codes, which gives `data` its type:

        class FrozenRejection(RemoteRejection[FrozenData]):
            code = "FROZEN"
    """

    code: str
    _codec: ClassVar[Codec | None] = None

    def __init__(self, code: str, message: str, data: object = None) -> None:
        self.code, self.message, self._json_data = code, message, data

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        with defining(cls.__name__):
            if not isinstance(getattr(cls, "code", None), str):
                raise TypeError('add the receiver\'s code, as in code = "FROZEN"')
            for base in vars(cls).get("__orig_bases__", ()):
                if get_origin(base) is RemoteRejection:
                    cls._codec = derive(get_args(base)[0])

    @classmethod
    def of(cls, rejection: "RemoteRejection[Any]") -> Self | None:
        """Returns `rejection` as an instance of this subclass, or None if it has another code."""
        return cls(cls.code, rejection.message, rejection._json_data) if rejection.code == cls.code else None

    @cached_property
    def data(self) -> T:
        """Plain JSON or None, which a subclass decodes. Raises `ValueError` for another type or excessive nesting."""
        if self._json_data is _TOO_DEEP:
            raise ValueError(f"the rejection {self.code} nests more than {_json.NESTING_LEVELS_MAX} arrays and objects")
        try:
            return cast(T, self._codec.load(self._json_data) if self._codec else self._json_data)
        except Mismatch as error:
            raise ValueError(f"the data of {self.code} does not match the stub: {error}") from None

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.code!r}, {self.message!r})"


class Applied(Generic[T]):
    """The receiver applied the message."""

    __match_args__ = ("result",)
    status: ClassVar[Literal["applied"]] = "applied"

    def __init__(self, decode: Callable[[bytes], T], reply: bytes | None) -> None:
        self._decode, self._reply = decode, reply

    @cached_property
    def result(self) -> T:
        """Decoded on first use. Raises `ValueError` if the reply exceeded 32 KiB, or has another type."""
        if self._reply is None:
            raise ValueError("the message was applied, but its result exceeds 32 KiB and is unavailable")
        try:
            return self._decode(self._reply)
        except Mismatch as error:
            raise ValueError(f"the message was applied, but its result has an unexpected form: {error}") from None


@dataclass(frozen=True)
class Rejected:
    """The message had no effect."""

    status: ClassVar[Literal["rejected"]] = "rejected"
    rejection: RemoteRejection[Any]


@dataclass(frozen=True)
class Unknown:
    """The message may or may not have been applied, so do not compensate for it."""

    status: ClassVar[Literal["unknown"]] = "unknown"


#: The outcome of a message whose result is a `T`. Tell the cases apart with `match`, or by their `status`.
Outcome: TypeAlias = Applied[T] | Rejected | Unknown


def decode_outcome(outcome: raw.Outcome, payload: bytes, decode_result: Callable[[bytes], T]) -> Outcome[T]:
    match outcome:
        case raw.Outcome.REPLY:
            return Applied(decode_result, payload)
        case raw.Outcome.LONG_REPLY:
            return Applied(decode_result, None)
        case raw.Outcome.REJECTION:
            return Rejected(_decode_rejection(payload.decode(errors="replace")))
        case raw.Outcome.TRAPPED:
            return Rejected(RemoteRejection("$TRAPPED", "the receiver trapped"))
        case raw.Outcome.REFUSED:
            return Rejected(RemoteRejection("$REFUSED", "the receiver's outbox is full"))
        case raw.Outcome.UNKNOWN:
            return Unknown()


def _decode_rejection(text: str) -> RemoteRejection[Any]:
    source, is_too_deep = text.encode(), False
    try:
        _json.check_nesting(source)
    except Mismatch:
        is_too_deep = True
    try:
        fields = _json.parse_untrusted(_json.abridge(source)) if is_too_deep else _json.parse(source)
    except Mismatch:
        fields = None
    match fields:
        case {"code": str(code), "message": str(message)}:
            return RemoteRejection(
                _storable(code), _storable(message), _TOO_DEEP if is_too_deep else fields.get("data")
            )
    return RemoteRejection("$UNTYPED", text)


def _storable(text: str) -> str:
    """Replaces unpaired surrogates, which JSON can escape but a table refuses."""
    return text if text.isascii() else _SURROGATE.sub("\ufffd", text)
