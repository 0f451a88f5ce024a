"""Converts between Python values and JSON values, according to a generated client's type hints."""

import base64
import dataclasses
import functools
import math
import re
from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple, Union, get_args, get_origin, get_type_hints

from ._record import ABSENT, is_absent

Int64 = Annotated[int, "int64"]
"""A signed 64-bit integer. A plain `int` is limited to 53 bits."""
Uint64 = Annotated[int, "uint64"]
"""An unsigned 64-bit integer."""

INTEGER_MAX = 2**53 - 1
DECIMAL_CHARACTERS_MAX = 100


def _require[T](condition: object, value: T) -> T:
    if not condition:
        raise ValueError
    return value


def _of[T](kind: type[T], value: Any) -> T:
    checked: T = _require(isinstance(value, kind) and isinstance(value, bool) == (kind is bool), value)
    return checked


def _float(value: object) -> float:
    number = value if isinstance(value, float) else float(_of(int, value))
    return _require(math.isfinite(number), number)


def _integer(value: Any) -> int:
    return _require(_float(value).is_integer() and abs(value) <= INTEGER_MAX, int(value))


def _text(value: object) -> str:
    return _of(str, value).encode().decode()


def _digits(value: object) -> str:
    text = _of(str, value)
    return _require(len(text) <= DECIMAL_CHARACTERS_MAX and re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", text), text)


def _decimal_text(value: object) -> str:
    number = _of(Decimal, value)
    # Checked before formatting, which writes out every zero of the exponent.
    return _digits(format(_require(abs(number.adjusted()) <= DECIMAL_CHARACTERS_MAX, number), "f"))


def _utc(time: datetime) -> datetime:
    time = _require(time.utcoffset() is not None, time).astimezone(UTC)
    return time.replace(microsecond=time.microsecond // 1000 * 1000)


class _Scalar(NamedTuple):
    expected: str
    encode: Callable[[Any], object]
    decode: Callable[[Any], object]


def _wide(least: int, most: int) -> _Scalar:
    def bounded(value: object) -> int:
        number = int(_of(int, value))
        return _require(least <= number <= most, number)

    return _Scalar(
        f"an integer from {least} to {most}",
        lambda value: str(bounded(value)),
        lambda value: bounded(int(_digits(value))),
    )


_SCALARS: dict[object, _Scalar] = {
    Any: _Scalar("a JSON value", lambda value: value, lambda value: value),
    # A newer plugin may return a value where this client expects none.
    NoneType: _Scalar("None", functools.partial(_of, NoneType), lambda _: None),
    bool: _Scalar("a boolean", functools.partial(_of, bool), functools.partial(_of, bool)),
    int: _Scalar(f"an integer from {-INTEGER_MAX} to {INTEGER_MAX}", _integer, _integer),
    float: _Scalar("a finite number", _float, _float),
    str: _Scalar("a Unicode string", _text, _text),
    Int64: _wide(-(2**63), 2**63 - 1),
    Uint64: _wide(0, 2**64 - 1),
    Decimal: _Scalar(
        f"a finite Decimal of at most {DECIMAL_CHARACTERS_MAX} characters",
        _decimal_text,
        lambda value: Decimal(_digits(value)),
    ),
    bytes: _Scalar(
        "bytes",
        lambda value: base64.b64encode(value).decode(),
        lambda value: base64.b64decode(value, validate=True),
    ),
    datetime: _Scalar(
        "a datetime with a time zone",
        lambda value: _utc(_of(datetime, value)).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
        lambda value: _utc(datetime.fromisoformat(value)),
    ),
}


def encode(hint: Any, value: object, path: str = "", *, nulls: bool = True) -> Any:
    """Returns the JSON form of a value. Raises `ValueError`, which names the invalid field.

    Without `nulls`, optional fields that are None are omitted, as in release 0.3.0.
    """
    nested = encode if nulls else functools.partial(encode, nulls=False)
    if not _is_record(hint):
        return _convert(nested, hint, value, path)
    if not isinstance(value, hint):
        raise _mismatch(path, hint.__name__)
    return {
        field.key: nested(field.hint, item, f"{path}.{field.name}")
        for field in _fields(hint)
        if (item := getattr(value, field.name)) is not None
        or not field.optional
        or (nulls and field.nullable and not is_absent(value, field.name))
    }


def decode(hint: Any, value: object, path: str = "") -> Any:
    """The inverse of `encode`. It ignores unknown fields."""
    if not _is_record(hint):
        return _convert(decode, hint, value, path)
    if not isinstance(value, dict):
        raise _mismatch(path, "an object")
    fields = (field for field in _fields(hint) if field.key in value or not field.nullable)
    return hint(**{f.name: decode(f.hint, value.get(f.key), f"{path}.{f.name}") for f in fields})


def _convert(convert: Callable[[Any, object, str], Any], hint: Any, value: object, path: str) -> Any:
    origin, parts = get_origin(hint), get_args(hint)
    if origin in (Union, UnionType):
        some = next(part for part in parts if part is not NoneType)
        return None if value is None else convert(some, value, path)
    if origin is dict:
        if not isinstance(value, dict):
            raise _mismatch(path, "a dict")
        return {convert(str, k, path): convert(parts[1], v, f"{path}.{k}") for k, v in value.items()}
    if origin is list:
        if not isinstance(value, list | tuple):
            raise _mismatch(path, "a list")
        return [convert(parts[0], item, f"{path}[{index}]") for index, item in enumerate(value)]
    if origin is tuple:
        if not isinstance(value, list | tuple) or len(value) != len(parts):
            raise _mismatch(path, f"{len(parts)} items")
        return tuple(convert(parts[index], item, f"{path}[{index}]") for index, item in enumerate(value))
    # Only the plugin checks enum values, because a newer version may have more of them.
    scalar = _SCALARS[str if origin is Literal else hint or NoneType]
    try:
        return scalar.decode(value) if convert is decode else scalar.encode(value)
    except TypeError, ValueError, OverflowError:
        raise _mismatch(path, scalar.expected) from None


class _Field(NamedTuple):
    name: str
    key: str
    hint: object
    optional: bool
    # Whether an optional field distinguishes null from absent.
    nullable: bool


def _is_record(hint: object) -> bool:
    return dataclasses.is_dataclass(hint)


@functools.cache
def _fields(cls: Any) -> list[_Field]:
    hints = get_type_hints(cls, include_extras=True)
    return [
        _Field(
            field.name,
            field.metadata.get("json", field.name),
            hints[field.name],
            optional=field.default is None or field.default is ABSENT,
            nullable=field.default is ABSENT,
        )
        for field in dataclasses.fields(cls)
    ]


def _mismatch(path: str, expected: str) -> ValueError:
    return ValueError(f"{path.removeprefix('.') or 'the value'}: expected {expected}")
