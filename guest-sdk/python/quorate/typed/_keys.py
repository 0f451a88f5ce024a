"""The order-preserving key encoding that the SDKs of all languages share."""

from collections.abc import Iterator
from typing import Any, get_args, get_origin

from ..ranges import KeySpace, bounds, position_of
from ..store import Store
from ._codec import Codec, derive, unalias
from ._json import Mismatch

STORE = Store()
ROUTES = b"\xfe\x01"
#: All rows and scheduled calls, by the position of their routing key.
ROUTED = KeySpace(ROUTES, nested=True)
#: A position within another key.
POSITION = KeySpace(b"", nested=True)
_TERMINATOR = b"\x00\x01"
_INTEGER, _STRING = b"\x01", b"\x02"
_SIGN_BIT = 1 << 63


def text(value: str) -> bytes:
    return value.encode().replace(b"\x00", b"\x00\xff") + _TERMINATOR


def read_text(source: bytes, start: int) -> tuple[str, int]:
    """Returns the text at `start`, and the offset after it."""
    end = source.index(_TERMINATOR, start)
    return source[start:end].replace(b"\x00\xff", b"\x00").decode(), end + len(_TERMINATOR)


def encode_route(route: str) -> bytes:
    return POSITION.key(position_of(route))


def read_route(source: bytes, start: int) -> tuple[str, int]:
    """Returns the routing key whose position is at `start`, and the offset after it."""
    position, rest = POSITION.split(source[start:])
    hash_bytes = len(position_of(b""))
    return position[hash_bytes:].decode(), len(source) - len(rest)


def end_of(prefix: bytes) -> bytes:
    """Returns the first key after all keys with this prefix."""
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes([head[-1] + 1])


def routes() -> Iterator[str]:
    """Yields every routing key that has data, with one scan for each."""
    start = ROUTES
    while pair := next(STORE.range(start, end_of(ROUTES), page=1), None):
        route, end = read_route(pair[0], len(ROUTES))
        yield route
        start = end_of(pair[0][:end])


def has_stray_keys() -> bool:
    """Returns whether the store has pairs that no slice would include, and that a merge would therefore lose."""
    start, end = bounds()
    gaps = [(b"", ROUTED.key(start)), (b"\xff", None)]
    if end is not None:
        gaps.append((ROUTED.key(end), end_of(ROUTES)))
    return any(any(STORE.range(*gap, page=1)) for gap in gaps)


def _part(codec: Codec) -> tuple[Codec, bytes, bool]:
    """Returns a key part's codec, its tag, and whether it is an integer whose JSON form is a string."""
    schema = codec.schema["$ref"].schema if "$ref" in codec.schema else codec.schema
    match schema.get("type"), schema.get("format") or schema.get("contentEncoding"):
        case "string", None:
            return codec, _STRING, False
        case ("integer", None) | ("string", "int64"):
            return codec, _INTEGER, "format" in schema
    raise TypeError("a key must be a str, an int, an Int64, an Enum or Literal of strings, or a tuple of these")


class KeyCodec:
    """Converts the keys of one table."""

    def __init__(self, hint: Any) -> None:
        hint = unalias(hint)
        self.schema = derive(hint).schema
        self._is_tuple = get_origin(hint) is tuple
        self._parts = [_part(derive(part)) for part in (get_args(hint) if self._is_tuple else [hint])]

    def encode(self, key: object, is_prefix: bool = False) -> bytes:
        values = key if isinstance(key, tuple) else (key,)
        if len(values) > len(self._parts) or (len(values) < len(self._parts) and not is_prefix):
            raise Mismatch(f"expected {len(self._parts)} key parts, not {len(values)}")
        encoded = b""
        for index, value in enumerate(values):
            codec, tag, _ = self._parts[index]
            plain = codec.encode(value)
            encoded += tag + (text(plain) if tag is _STRING else (int(plain) + _SIGN_BIT).to_bytes(8))
        return encoded

    def decode(self, source: bytes, at: int) -> Any:
        """Raises `ValueError` unless the bytes from `at` onwards are exactly one key."""
        values = []
        for codec, tag, is_wide in self._parts:
            if not source.startswith(tag, at):
                raise Mismatch("the key has another type")
            if tag is _STRING:
                string, at = read_text(source, at + 1)
                values.append(codec.load(string))
            else:
                number, at = int.from_bytes(source[at + 1 : at + 9]) - _SIGN_BIT, at + 9
                values.append(number if is_wide else codec.load(number))
        if at != len(source):
            raise Mismatch("the key has another type")
        return tuple(values) if self._is_tuple else values[0]
