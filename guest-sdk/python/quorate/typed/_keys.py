"""The order-preserving key encoding that the SDKs of all languages share."""

from collections.abc import Callable, Iterator
from typing import Any, get_args, get_origin

from ..ranges import KeySpace, bounds, position_of
from ..store import Store
from ._codec import Codec, Convert, derive, unalias
from ._json import Mismatch

STORE = Store()
ROUTES = b"\xfe\x01"
#: All rows and scheduled calls, by the position of their routing key.
ROUTED = KeySpace(ROUTES, nested=True)
#: A position within another key.
POSITION = KeySpace(b"", nested=True)
_TERMINATOR = b"\x00\x01"
_INTEGER, _STRING = b"\x01", b"\x02"
_STRING_PART = _STRING + b"%b" + _TERMINATOR
_SIGN_BIT = 1 << 63
_OTHER_TYPE = "the key has another type"

#: Encodes one part of a key, and decodes the part at an offset, returning the offset after it.
_Part = tuple[Callable[[object], bytes], Callable[[bytes, int], tuple[object, int]]]


def text(value: str) -> bytes:
    return value.encode().replace(b"\x00", b"\x00\xff") + _TERMINATOR


def read_text(source: bytes, start: int) -> tuple[str, int]:
    """Returns the text at `start`, and the offset after it."""
    end = source.index(_TERMINATOR, start)
    escaped = source[start:end]
    return (escaped.replace(b"\x00\xff", b"\x00") if 0 in escaped else escaped).decode(), end + len(_TERMINATOR)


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


def _string_part(check: Convert, load: Convert) -> _Part:
    def encode(value: object) -> bytes:
        encoded: bytes = check(value).encode()
        return _STRING_PART % (encoded.replace(b"\x00", b"\x00\xff") if 0 in encoded else encoded)

    def decode(source: bytes, at: int) -> tuple[object, int]:
        if not source.startswith(_STRING, at):
            raise Mismatch(_OTHER_TYPE)
        string, end = read_text(source, at + 1)
        return load(string), end

    return encode, decode


def _integer_part(check: Convert, load: Convert) -> _Part:
    def encode(value: object) -> bytes:
        return _INTEGER + (int(check(value)) + _SIGN_BIT).to_bytes(8)

    def decode(source: bytes, at: int) -> tuple[object, int]:
        if not source.startswith(_INTEGER, at):
            raise Mismatch(_OTHER_TYPE)
        return load(int.from_bytes(source[at + 1 : at + 9]) - _SIGN_BIT), at + 9

    return encode, decode


def _part(codec: Codec) -> _Part:
    schema = codec.schema["$ref"].schema if "$ref" in codec.schema else codec.schema
    match schema.get("type"), schema.get("format") or schema.get("contentEncoding"):
        case "string", None:
            return _string_part(codec.encode, codec.load)
        case "integer", None:
            return _integer_part(codec.encode, codec.load)
        case "string", "int64":
            return _integer_part(codec.encode, int)
    raise TypeError("a key must be a str, an int, an Int64, an Enum or Literal of strings, or a tuple of these")


class KeyCodec:
    """Converts the keys of one table."""

    def __init__(self, hint: Any) -> None:
        hint = unalias(hint)
        self.schema = derive(hint).schema
        self._is_tuple = get_origin(hint) is tuple
        parts = [_part(derive(part)) for part in (get_args(hint) if self._is_tuple else [hint])]
        self._encoders, self._decoders = [encode for encode, _ in parts], [decode for _, decode in parts]
        self._only_encoder = self._encoders[0] if len(parts) == 1 else None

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
