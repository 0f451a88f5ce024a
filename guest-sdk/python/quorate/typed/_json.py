"""JSON text, and the JSON forms of scalar values. A conversion raises `Mismatch` for an invalid value."""

import binascii
import json
import re
import sys
from _json import encode_basestring, make_encoder, make_scanner
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from itertools import accumulate, repeat
from operator import mul
from typing import Any, NoReturn, cast

INTEGER_BITS = 53
INTEGER_MAX = 2**INTEGER_BITS - 1
DECIMAL_CHARACTERS_MAX = 100
NESTING_LEVELS_MAX = 64
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND = timedelta(milliseconds=1)

_WIDE_INTEGER = re.compile(r"0|-?[1-9][0-9]{0,19}")
_DECIMAL = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?")
_TIME = re.compile(r"(?ai)\d{4}-\d\d-\d\dT([01]\d|2[0-3]):\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:[0-5]\d)")
#: The form in which times are written, after `_ZERO_DIGITS`. Comparing with it costs less than `_TIME`.
_WRITTEN_TIME = b"0000-00-00T00:00:00.000Z"
_ZERO_DIGITS = bytes.maketrans(b"123456789", b"000000000")
#: The pieces of a formatted time, with their punctuation.
_YEAR, _DATE, _HOUR, _CLOCK = (
    tuple(form % number for number in range(100)) for form in (b"%02d", b"-%02d", b"T%02d", b":%02d")
)
_FRACTION = tuple(b".%03dZ" % number for number in range(1000))
#: Below this time, the float of its seconds is exact to the microsecond.
_FLOAT_TIME_MS_MAX = 2**32 * 1000
_WHITESPACE = " \t\n\r"
_BRACKET_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_NOT_BRACKETS = bytes(byte for byte in range(256) if byte not in b"[{]}")
_BYTE_STEPS = bytes(_BRACKET_STEPS[byte] if byte in b"[{]}" else 0 for byte in range(256))


class Mismatch(ValueError):
    """A value does not have its declared type. Each enclosing value prepends its step to `path`."""

    path = ""

    def within(self, step: str | int) -> "Mismatch":
        self.path = (f"[{step}]" if isinstance(step, int) else f".{step}") + self.path
        return self

    @property
    def field(self) -> str:
        # An unknown key may contain an unpaired surrogate, which a rejection cannot carry.
        return self.path.removeprefix(".").encode(errors="replace").decode()

    def __str__(self) -> str:
        return f"{self.field}: {self.args[0]}" if self.path else str(self.args[0])


def _refuse_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a number")


_DECODER = json.JSONDecoder(parse_constant=_refuse_constant)
# The C code behind `json`, whose Python wrappers cost more than converting a small value.
_scan = make_scanner(cast(Any, _DECODER))
_encode = make_encoder(None, json.JSONEncoder().default, encode_basestring, None, ":", ",", False, False, True)
# Looking up a class method allocates a bound method each time.
_from_iso_format, _from_timestamp = datetime.fromisoformat, datetime.fromtimestamp


def dump(value: object) -> bytes:
    return b"%d" % value if type(value) is int else "".join(_encode(value, 0)).encode()


def parse(source: bytes) -> Any:
    try:
        document = source.decode()
        try:
            value, end = _scan(document, 0)
            if end == len(document) or not document[end:].strip(_WHITESPACE):
                return value
        except StopIteration:
            pass
        # Skips leading whitespace, or reports the error.
        return _DECODER.decode(document)
    except ValueError as error:
        raise Mismatch(f"invalid JSON: {error}") from None


def parse_untrusted(source: bytes) -> Any:
    """Parses what another plugin or a server sent."""
    check_nesting(source, "value")
    return parse(source)


def check_nesting(source: bytes, what: str = "request") -> None:
    """Runs before parsing, because a stack overflow in the parser would trap."""
    if len(source) > NESTING_LEVELS_MAX and source.count(b"[") + source.count(b"{") > NESTING_LEVELS_MAX:
        outside_strings = b"".join(source.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"')[::2])
        steps = memoryview(outside_strings.translate(_BRACKET_STEPS, _NOT_BRACKETS)).cast("b")
        if max(accumulate(steps), default=0) > NESTING_LEVELS_MAX:
            raise Mismatch(f"the {what} nests more than {NESTING_LEVELS_MAX} arrays and objects")


def abridge(source: bytes) -> bytes:
    """Replaces each field of an object with `null` if it is an array or object long enough to nest too deeply."""
    # Built-in functions do all work per byte, because a loop in Python could exhaust the fuel.
    pieces = source.replace(b"\\\\", b"__").replace(b'\\"', b"__").split(b'"')
    pieces[1::2] = map(mul, repeat(b"_"), map(len, pieces[1::2]))
    depths = accumulate(memoryview(b"_".join(pieces).translate(_BYTE_STEPS)).cast("b"))
    is_outer = bytes(map({0, 1}.__contains__, depths)) + b"\x01"
    kept, end = [], 0
    while (start := is_outer.find(bytes(NESTING_LEVELS_MAX), end)) >= 0:
        kept.append(source[end:start])
        end = is_outer.index(1, start) + 1
    return b"null".join([*kept, source[end:]])


def null(value: object) -> None:
    if value is not None:
        raise Mismatch("expected no value")


def text(value: object) -> str:
    if not isinstance(value, str):
        raise Mismatch("expected a string")
    if not value.isascii():
        try:
            value.encode()
        except UnicodeEncodeError:
            raise Mismatch("expected a string without unpaired surrogates") from None
    return value


def boolean(value: object) -> bool:
    if not isinstance(value, bool):
        raise Mismatch("expected true or false")
    return value


def integer(value: Any) -> int:
    if type(value) is int and value.bit_length() <= INTEGER_BITS:
        return value
    # JSON does not distinguish 1.0 from 1.
    whole = value.is_integer() if type(value) is float else isinstance(value, int) and type(value) is not bool
    if not whole:
        raise Mismatch("expected an integer")
    if abs(value) > INTEGER_MAX:
        raise Mismatch(f"expected an integer from {-INTEGER_MAX} to {INTEGER_MAX}")
    return int(value)


def number(value: object) -> float:
    if isinstance(value, (int, float)) and type(value) is not bool and abs(value) <= sys.float_info.max:
        return float(value)
    raise Mismatch("expected a finite number")


def decode_wide(bounds: range, value: object) -> int:
    if not isinstance(value, str):
        value = str(integer(value))
    if not _WIDE_INTEGER.fullmatch(value) or int(value) not in bounds:
        raise Mismatch(f"expected a string with an integer from {bounds[0]} to {bounds[-1]}")
    return int(value)


def encode_wide(bounds: range, value: object) -> str:
    if type(value) is not int or value not in bounds:
        raise Mismatch(f"expected an integer from {bounds[0]} to {bounds[-1]}")
    return str(value)


def decode_decimal(value: object) -> Decimal:
    if not isinstance(value, str) or len(value) > DECIMAL_CHARACTERS_MAX or not _DECIMAL.fullmatch(value):
        raise Mismatch(f'expected a string such as "-19.90", of at most {DECIMAL_CHARACTERS_MAX} characters')
    return Decimal(value)


def encode_decimal(value: object) -> str:
    if isinstance(value, Decimal) and value.is_finite() and abs(value.adjusted()) <= DECIMAL_CHARACTERS_MAX:
        digits = format(value, "f")
        if len(digits) <= DECIMAL_CHARACTERS_MAX:
            return digits
    raise Mismatch(f"expected a finite Decimal of at most {DECIMAL_CHARACTERS_MAX} characters")


def decode_bytes(value: object) -> bytes:
    try:
        decoded = binascii.a2b_base64(text(value))
        if encode_bytes(decoded) == value:
            return decoded
    except ValueError:
        pass
    raise Mismatch("expected standard base64 with padding")


def encode_bytes(value: object) -> str:
    if not isinstance(value, (bytes, bytearray, memoryview)):
        raise Mismatch("expected bytes")
    return binascii.b2a_base64(value, newline=False).decode()


def decode_time(value: Any) -> datetime:
    try:
        is_written = type(value) is str and value.encode().translate(_ZERO_DIGITS) == _WRITTEN_TIME
        # Python 3.14 would accept the hour 24.
        if is_written and (value[12] != "4" or value[11] != "2"):
            return _from_iso_format(value)
        if isinstance(value, str) and _TIME.fullmatch(value):
            time = utc(datetime.fromisoformat(value.upper()))
            return time.replace(microsecond=time.microsecond // 1000 * 1000)
    except ValueError:
        pass
    raise Mismatch('expected an RFC 3339 time such as "2026-01-02T03:04:05Z", in the years 0001 to 9999')


def encode_time(value: object) -> str:
    if type(value) is datetime and value.tzinfo is UTC:
        return format_utc(value).decode()
    return utc(value).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def format_utc(time: datetime) -> bytes:
    """Formats a time in UTC, for less than half the fuel of `isoformat`."""
    year = time.year
    return b"".join((
        _YEAR[year // 100], _YEAR[year % 100], _DATE[time.month], _DATE[time.day],
        _HOUR[time.hour], _CLOCK[time.minute], _CLOCK[time.second], _FRACTION[time.microsecond // 1000],
    ))  # fmt: skip


def utc(value: object) -> datetime:
    if not isinstance(value, datetime) or value.utcoffset() is None:
        raise Mismatch("expected a datetime with a time zone")
    try:
        return value.astimezone(UTC)
    except OverflowError:
        raise Mismatch("expected a time in the years 0001 to 9999") from None


def milliseconds(time: datetime) -> int:
    return (utc(time) - EPOCH) // MILLISECOND


def time_at(time_ms: int) -> datetime:
    """The inverse of `milliseconds`."""
    if 0 <= time_ms < _FLOAT_TIME_MS_MAX:
        return _from_timestamp(time_ms / 1000, UTC)
    return EPOCH + time_ms * MILLISECOND
