"""The order-preserving key encoding that the SDKs of all languages share."""

from collections.abc import Callable, Iterator
from typing import Any, get_args, get_origin

from ..ranges import KeySpace, bounds, position_of
from ..store import Store
from ._codec import Codec, Convert, derive, unalias
from ._json import Mismatch

STORE = Store()
ROUTES = b"\xfe\x01"
#: All index entries, rows and scheduled calls, by the position of their routing key.
ROUTED = KeySpace(ROUTES, nested=True)
#: The kinds of pairs, which follow the route in a store key.
ENTRIES, ROWS, CALLS = b"\x00", b"\x01", b"\x02"
#: A position within another key.
POSITION = KeySpace(b"", nested=True)
#: Sorts after every key part, so that appending it to leading parts skips all keys that start with them.
AFTER_PARTS = b"\xff"
TERMINATOR = b"\x00\x01"
INTEGER, STRING = b"\x01", b"\x02"
_STRING_PART = STRING + b"%b" + TERMINATOR
_ROUTE_PREFIX = ROUTES + b"%b" + TERMINATOR
SIGN_BIT = 1 << 63
#: An integer from 0 to `SMALL_MAX` is this prefix and four bytes, which needs no arithmetic on large numbers.
SMALL_PREFIX, SMALL_MAX = INTEGER + b"\x80\x00\x00\x00", 2**32 - 1
_OTHER_TYPE = "the key has another type"

#: Encodes one part of a key, and decodes the part at an offset, returning the offset after it.
_Part = tuple[Callable[[object], bytes], Callable[[bytes, int], tuple[object, int]]]


def text(value: str) -> bytes:
    return value.encode().replace(b"\x00", b"\x00\xff") + TERMINATOR


def read_text(source: bytes, start: int) -> tuple[str, int]:
    """Returns the text at `start`, and the offset after it."""
    end = source.index(TERMINATOR, start)
    escaped = source[start:end]
    return (escaped.replace(b"\x00\xff", b"\x00") if 0 in escaped else escaped).decode(), end + len(TERMINATOR)


def escape(value: bytes) -> bytes:
    """Like `text`, for bytes."""
    return value.replace(b"\x00", b"\x00\xff") + TERMINATOR


def unescape(source: bytes, start: int) -> tuple[bytes, int]:
    """Like `read_text`, for bytes."""
    end = source.index(TERMINATOR, start)
    return source[start:end].replace(b"\x00\xff", b"\x00"), end + len(TERMINATOR)


def skip_texts(source: bytes, at: int, count: int) -> int:
    """Returns the offset after `count` texts, or the length of `source` if it has fewer."""
    for _ in range(count):
        if (end := source.find(TERMINATOR, at)) < 0:
            return len(source)
        at = end + len(TERMINATOR)
    return at


def route_prefix(position: bytes) -> bytes:
    """Equals `ROUTED.key`, for less fuel."""
    return _ROUTE_PREFIX % (position.replace(b"\x00", b"\x00\xff") if 0 in position else position)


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
    """Yields every routing key that has rows or scheduled calls, with at most two scans for each."""
    start = ROUTES
    while pair := next(STORE.range(start, end_of(ROUTES), page=1), None):
        route, end = read_route(pair[0], len(ROUTES))
        if pair[0].startswith(ENTRIES, end):
            start = pair[0][:end] + ROWS
        else:
            yield route
            start = end_of(pair[0][:end])


def clear_table(route: bytes, name: str) -> None:
    """Deletes a table's rows and index entries. `route` is the prefix of a routing key."""
    for kind in ENTRIES, ROWS:
        prefix = route + kind + text(name)
        STORE.delete_range(prefix, prefix + AFTER_PARTS)


def has_stray_keys() -> bool:
    """Returns whether the store has pairs that no slice would include, and that a merge would therefore lose."""
    start, end = bounds()
    gaps = [(b"", ROUTED.key(start)), (b"\xff", None)]
    if end is not None:
        gaps.append((ROUTED.key(end), end_of(ROUTES)))
    return any(any(STORE.range(*gap, page=1)) for gap in gaps)


def _string_part(check: Convert, load: Convert) -> _Part:
    def encode(value: object) -> bytes:
        encoded: bytes = check(value).encode()
        return _STRING_PART % (encoded.replace(b"\x00", b"\x00\xff") if 0 in encoded else encoded)

    def decode(source: bytes, at: int) -> tuple[object, int]:
        if not source.startswith(STRING, at):
            raise Mismatch(_OTHER_TYPE)
        string, end = read_text(source, at + 1)
        return load(string), end

    return encode, decode


def _integer_part(check: Convert, load: Convert) -> _Part:
    def encode(value: object) -> bytes:
        return INTEGER + (int(check(value)) + SIGN_BIT).to_bytes(8)

    def decode(source: bytes, at: int) -> tuple[object, int]:
        if not source.startswith(INTEGER, at):
            raise Mismatch(_OTHER_TYPE)
        return load(int.from_bytes(source[at + 1 : at + 9]) - SIGN_BIT), at + 9

    return encode, decode


def _part(codec: Codec) -> _Part:
    match codec.form():
        case "string", None:
            return _string_part(codec.encode, codec.load)
        case "integer", None:
            return _integer_part(codec.encode, codec.load)
        case "string", "int64":
            return _integer_part(codec.encode, int)
    raise TypeError("a key must be a str, an int, an Int64, an Enum or Literal of strings, or a tuple of these")


class PartsEncoder:
    """Encodes a value or a tuple, with one function for each part."""

    def __init__(self, encoders: list[Callable[[object], bytes]]) -> None:
        self._encoders = encoders
        self._only_encoder = encoders[0] if len(encoders) == 1 else None

    def encode(self, key: object, is_prefix: bool = False) -> bytes:
        if type(key) is str or not isinstance(key, tuple):
            if self._only_encoder:
                return self._only_encoder(key)
            key = (key,)
        if len(key) != len(self._encoders) and (len(key) > len(self._encoders) or not is_prefix):
            raise Mismatch(f"expected {len(self._encoders)} key parts, not {len(key)}")
        encoded = b""
        for index, value in enumerate(key):
            encoded += self._encoders[index](value)
        return encoded


class KeyCodec(PartsEncoder):
    """Converts the keys of one table."""

    def __init__(self, hint: Any) -> None:
        hint = unalias(hint)
        self.codec = derive(hint)
        self._is_tuple = get_origin(hint) is tuple
        codecs = [derive(part) for part in (get_args(hint) if self._is_tuple else [hint])]
        parts = [_part(codec) for codec in codecs]
        self.types = ["string" if codec.form() == ("string", None) else "integer" for codec in codecs]
        super().__init__([encode for encode, _ in parts])
        self._decoders = [decode for _, decode in parts]
        self.is_integer = self.codec.form() in (("integer", None), ("string", "int64"))

    def decode(self, source: bytes, at: int) -> Any:
        """Raises `ValueError` unless the bytes from `at` onwards are exactly one key."""
        if self._is_tuple:
            values = []
            for decode in self._decoders:
                value, at = decode(source, at)
                values.append(value)
            key: object = tuple(values)
        else:
            key, at = self._decoders[0](source, at)
        if at != len(source):
            raise Mismatch(_OTHER_TYPE)
        return key
