"""Derives converters and JSON Schemas from type hints. Derivation runs during the build, and costs no fuel."""

import dataclasses
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from decimal import Decimal
from enum import Enum
from functools import partial
from itertools import filterfalse, repeat
from types import NoneType, SimpleNamespace, UnionType
from typing import Annotated, Any, Literal, TypeVar, Union, get_args, get_origin, get_type_hints

from . import _json
from ._json import Mismatch

T = TypeVar("T")
Convert = Callable[[Any], Any]
Default = Callable[[], object] | None
Schema = dict[str, Any]


@dataclasses.dataclass(frozen=True, slots=True, eq=False)
class Codec:
    """`decode` refuses unknown fields, for arguments. `load` ignores them, for stored rows."""

    encode: Convert
    decode: Convert
    load: Convert
    schema: Schema
    nullable: bool = False
    #: The codecs of its items or fields.
    parts: list["Codec"] = dataclasses.field(default_factory=list)
    has_post_init: bool = False
    #: For `compiled`: a record's fields, the function that combines the converters of `parts`, or an enum's values.
    record: "Record | None" = None
    wrap: Callable[..., Convert] | None = None
    members: Mapping[Any, object] | None = None
    #: Returns the JSON text of what `encode` would return, for less fuel.
    write: Callable[[object], bytes] | None = None

    def resolved_schema(self) -> Schema:
        schema: Schema = self.schema["$ref"].schema if "$ref" in self.schema else self.schema
        return schema

    def form(self) -> tuple[str | None, str | None]:
        """Returns the JSON type, and the format or encoding of a string."""
        schema = self.resolved_schema()
        return schema.get("type"), schema.get("format") or schema.get("contentEncoding")

    def present(self) -> "Codec":
        """Returns the codec of the values other than None."""
        return self.parts[0].present() if self.nullable else self

    def read(self, stored: bytes) -> Any:
        return self.load(_json.parse(stored))

    def dump(self, value: object, what: str) -> bytes:
        try:
            return _json.dump(self.encode(value)) if self.write is None else self.write(value)
        except Mismatch as error:
            raise TypeError(f"invalid {what}: {error}") from None


def stored_form(codec: Codec) -> Codec:
    """Returns the codec for rows and pending calls, which ignores unknown fields and writes only what it can read."""

    def encode(value: object) -> object:
        encoded = codec.encode(value)
        # The value may have changed since its `__post_init__` checked it.
        codec.load(encoded)
        return encoded

    reachable = [codec]
    for each in reachable:
        reachable.extend(part for part in each.parts if part not in reachable)
    if any(each.has_post_init for each in reachable):
        return dataclasses.replace(codec, encode=encode, write=None, decode=codec.load)
    return dataclasses.replace(codec, decode=codec.load)


def _is_mutable(value: Any) -> bool:
    if parameters := getattr(value, "__dataclass_params__", None):
        return not parameters.frozen or any(_is_mutable(getattr(value, f.name)) for f in dataclasses.fields(value))
    return any(map(_is_mutable, value)) if isinstance(value, tuple) else isinstance(value, (list, dict, bytearray))


def _scalar(encode: Convert, decode: Convert, **schema: object) -> Codec:
    return Codec(encode, decode, decode, schema)


def _wide(name: str, bounds: range) -> Codec:
    return _scalar(partial(_json.encode_wide, bounds), partial(_json.decode_wide, bounds), type="string", format=name)


#: A signed 64-bit integer. A plain `int` is limited to 53 bits, which every client language can represent.
Int64 = Annotated[int, _wide("int64", range(-(2**63), 2**63))]
#: An unsigned 64-bit integer.
Uint64 = Annotated[int, _wide("uint64", range(2**64))]
SPREAD = object()
#: Marks a method's only parameter as a dataclass whose fields are the method's arguments.
Arguments = Annotated[T, SPREAD]


def convert_items(converts: Iterable[Convert], values: object) -> list[Any]:
    if not isinstance(values, (list, tuple)):
        raise Mismatch("expected an array")
    converted = []
    try:
        for convert, value in zip(converts, values):  # noqa: B905 - a keyword argument costs fuel
            converted.append(convert(value))
    except Mismatch as error:
        raise error.within(len(converted)) from None
    return converted


def _tuple(converts: tuple[Convert, ...], values: object) -> tuple[Any, ...]:
    if not isinstance(values, (list, tuple)) or len(values) != len(converts):
        raise Mismatch(f"expected an array of {len(converts)} items")
    return tuple(convert_items(converts, values))


def _entries(convert: Convert, values: object) -> dict[str, Any]:
    if not isinstance(values, dict):
        raise Mismatch("expected an object")
    converted = {}
    try:
        for key, value in values.items():
            converted[_json.text(key)] = convert(value)
    except Mismatch as error:
        raise error.within(str(key)) from None
    return converted


def _any(value: object) -> object:
    if isinstance(value, dict):
        return _entries(_any, value)
    if isinstance(value, (list, tuple)):
        return convert_items(repeat(_any), value)
    if type(value) not in (NoneType, str, bool, int, float):
        raise Mismatch("expected a JSON value")
    return _SCALARS[type(value)].encode(value)


_SCALARS: dict[object, Codec] = {
    NoneType: _scalar(_json.null, _json.null, type="null"),
    str: _scalar(_json.text, _json.text, type="string"),
    bool: _scalar(_json.boolean, _json.boolean, type="boolean"),
    int: _scalar(_json.integer, _json.integer, type="integer"),
    float: _scalar(_json.number, _json.number, type="number"),
    Decimal: _scalar(_json.encode_decimal, _json.decode_decimal, type="string", format="decimal"),
    bytes: _scalar(_json.encode_bytes, _json.decode_bytes, type="string", contentEncoding="base64"),
    datetime: _scalar(_json.encode_time, _json.decode_time, type="string", format="date-time"),
    Any: _scalar(_any, _any),
}


def _choice(members: Mapping[Any, object]) -> Codec:
    if not all(isinstance(name, str) for name in members):
        raise TypeError("the values of an Enum or a Literal must be strings")

    def look_up(table: Mapping[Any, object], value: object) -> object:
        if not isinstance(value, (str, Enum)) or value not in table:
            raise Mismatch(f"expected one of {', '.join(map(str, table))}")
        return table[value]

    names = {member: name for name, member in members.items()}
    codec = _scalar(partial(look_up, names), partial(look_up, members), type="string", enum=list(members))
    return dataclasses.replace(codec, members=members)


def _container(wrap: Callable[..., Convert], parts: list[Codec], **schema: object) -> Codec:
    encode, decode, load = (wrap(*(getattr(part, way) for part in parts)) for way in ("encode", "decode", "load"))
    return Codec(encode, decode, load, schema, parts=parts, wrap=wrap)


@dataclasses.dataclass(eq=False)
class Definition:
    """A named type. As the value of `$ref`, it becomes an entry of the description's `$defs`."""

    name: str
    schema: Schema


class Record:
    """The fields of a dataclass, or with `SimpleNamespace`, the parameters of a method, which decode to a dict."""

    def __init__(self, cls: type[Any]) -> None:
        self.cls = cls
        self._create: Callable[..., object] = cls
        self.fields: dict[str, Codec] = {}
        self.defaults: dict[str, Default] = {}
        #: The functions that `compiled` has generated for this record.
        self.generated: dict[str, Convert] = {}
        # The fields again, in the form that is cheapest for each conversion.
        self._names: set[str] = set()
        self._encoders: list[tuple[str, Convert, bool]] = []
        self._decoders: list[tuple[str, Convert, Default]] = []
        self._loaders: list[tuple[str, Convert, Default]] = []
        schema = {"type": "object", "properties": {}, "required": []}
        has_post_init = hasattr(cls, "__post_init__")
        self.codec = Codec(self._encode, self._decode, self._load, schema, has_post_init=has_post_init, record=self)

    def add(self, name: str, codec: Codec, default: Default) -> None:
        if codec.nullable:
            if default and default() is not None:
                raise TypeError("a field that can be None must default to None, because null means absent")
            default = NoneType
        self.fields[name], self.defaults[name] = codec, default
        self._names.add(name)
        self._encoders.append((name, codec.encode, codec.nullable))
        self._decoders.append((name, codec.decode, default))
        self._loaders.append((name, codec.load, default))
        self.codec.parts.append(codec)
        self.codec.schema["properties"][name] = codec.schema
        if default is None:
            self.codec.schema["required"].append(name)

    def add_fields(self, variables: Mapping[object, Codec], skip: str = "") -> "Record":
        hints = get_type_hints(self.cls, include_extras=True)
        fields = dataclasses.fields(self.cls)
        if inspect.signature(self.cls).parameters.keys() != {field.name for field in fields}:
            raise TypeError(f"{self.cls.__name__} must take exactly its fields; remove InitVar and init=False")
        for field in fields:
            default: Default = None
            if field.default_factory is not dataclasses.MISSING:
                default = field.default_factory
            elif field.default is not dataclasses.MISSING:
                default = repeat(field.default).__next__
            if field.name != skip:
                with defining(f"{self.cls.__name__}.{field.name}"):
                    if _is_mutable(field.default):
                        raise TypeError("all instances would share this mutable default; use default_factory")
                    self.add(field.name, derive(hints[field.name], variables), default)
        return self

    def _encode(self, record: object) -> dict[str, Any]:
        if not isinstance(record, self.cls):
            raise Mismatch(f"expected {self.cls.__name__}, not {type(record).__name__}")
        encoded = {}
        try:
            for name, encode, nullable in self._encoders:
                value = getattr(record, name)
                if value is not None or not nullable:
                    encoded[name] = encode(value)
        except Mismatch as error:
            raise error.within(name) from None
        return encoded

    def _decode(self, source: object) -> Any:
        return self._load(source, True)

    def _load(self, source: object, strict: bool = False) -> Any:
        if not isinstance(source, dict):
            raise Mismatch("expected an object")
        if strict and not self._names.issuperset(source):
            unknown = next(filterfalse(self._names.__contains__, source))
            raise Mismatch(f"unknown field; expected {', '.join(self.fields) or 'no fields'}").within(unknown)
        values = {}
        try:
            for name, convert, default in self._decoders if strict else self._loaders:
                value = source.get(name)
                if value is None and default:
                    values[name] = default()
                elif value is not None or name in source:
                    values[name] = convert(value)
                else:
                    raise Mismatch("missing required field")
        except Mismatch as error:
            raise error.within(name) from None
        if self.cls is SimpleNamespace:
            return values
        try:
            return self._create(**values)
        except ValueError as error:
            raise Mismatch(str(error)) from None


class RemoteRecord:
    """The base class of a stub's dataclasses, whose JSON must suit a plugin in any language.

    A field's `metadata={"json": KEY}` renames it. None is omitted if it is the field's default, and is otherwise sent.
    """


#: Sends `null` for an optional field of a `RemoteRecord`, to a receiver that tells it from an absent field.
NULL: Any = object()


class _RemoteFields(Record):
    """Separate from `Record`, so that other dataclasses pay no fuel for renaming."""

    def __init__(self, cls: type[Any]) -> None:
        super().__init__(cls)
        # Generated code would not rename the fields.
        self.codec = dataclasses.replace(self.codec, record=None)
        self._keys = {field.name: field.metadata.get("json", field.name) for field in dataclasses.fields(cls)}
        self._optional = {field.name for field in dataclasses.fields(cls) if field.default is None}
        self._create = lambda **values: cls(**{name: values[key] for name, key in self._keys.items()})

    def add(self, name: str, codec: Codec, default: Default) -> None:
        super().add(self._keys[name], codec, default)

    def _encode(self, record: object) -> dict[str, Any]:
        if not isinstance(record, self.cls):
            raise Mismatch(f"expected the stub's {self.cls.__name__}, not {type(record).__name__}")
        encoded: dict[str, Any] = {}
        try:
            for name, key in self._keys.items():
                value = getattr(record, name)
                if name not in self._optional or (value is not None and value is not NULL):
                    encoded[key] = self.fields[key].encode(value)
                elif value is NULL:
                    encoded[key] = None
        except Mismatch as error:
            raise error.within(name) from None
        return encoded


def record_of(cls: type[Any]) -> Record:
    return _RemoteFields(cls) if issubclass(cls, RemoteRecord) else Record(cls)


_named: dict[object, Codec] = {}


def _reference(cls: type, codec: Codec, qualifier: str = "") -> Codec:
    codec.schema.update(documented(cls))
    return dataclasses.replace(codec, schema={"$ref": Definition(qualifier + cls.__name__, codec.schema)})


def _dataclass(cls: type[Any], parts: list[Codec]) -> Codec:
    key = (cls, *parts)
    if key not in _named:
        record = record_of(cls)
        # `Page[str, Seat]` is named SeatPage.
        qualifier = "".join(part.schema["$ref"].name for part in parts if "$ref" in part.schema)
        # Registered before its fields are derived, because they may refer to it.
        _named[key] = _reference(cls, record.codec, qualifier)
        try:
            record.add_fields(dict(zip(getattr(cls, "__parameters__", ()), parts, strict=False)))
        except Exception:
            del _named[key]
            raise
    return _named[key]


def derive(hint: Any, variables: Mapping[object, Codec] = {}) -> Codec:
    """Returns the codec of a type whose type variables stand for `variables`, or raises `TypeError`."""
    origin, arguments = get_origin(hint) or hint or NoneType, get_args(hint)
    if origin is Annotated:
        codec = derive(arguments[0], variables)
        for note in arguments[1:]:
            if isinstance(note, Codec):
                codec = note
            elif isinstance(note, str):
                codec = dataclasses.replace(codec, schema={**codec.schema, "description": note})
            else:
                raise TypeError("Annotated takes only a description, and Arguments must be a method's only parameter")
        return codec
    if known := _SCALARS.get(origin) or variables.get(origin):
        return known
    if origin is Literal:
        return _choice({name: name for name in arguments})
    if isinstance(origin, type) and issubclass(origin, Enum):
        return _named.setdefault(origin, _reference(origin, _choice({member.value: member for member in origin})))
    if (aliased := unalias(hint)) is not hint:
        return derive(aliased, variables)
    parts = [] if ... in arguments else [derive(argument, variables) for argument in arguments]
    if origin in (Union, UnionType) and len(parts) == 2 and NoneType in arguments:
        part = parts[1 - arguments.index(NoneType)]
        either = [part.schema, {"type": "null"}]
        codec = _container(lambda some: lambda value: None if value is None else some(value), [part], anyOf=either)
        return dataclasses.replace(codec, nullable=True)
    if origin is list and parts:
        return _container(lambda item: partial(convert_items, repeat(item)), parts, type="array", items=parts[0].schema)
    if origin is dict and parts and parts[0].encode is _json.text:
        schema: Schema = {"type": "object", "additionalProperties": parts[1].schema}
        return _container(lambda _, value: partial(_entries, value), parts, **schema)
    if origin is tuple and parts:
        schema = {"prefixItems": [part.schema for part in parts], "minItems": len(parts), "maxItems": len(parts)}
        return _container(lambda *items: partial(_tuple, items), parts, type="array", **schema)
    if isinstance(origin, type) and dataclasses.is_dataclass(origin):
        return _dataclass(origin, parts)
    raise TypeError(
        f"unsupported type {inspect.formatannotation(hint)}; use str, bool, int, Int64, Uint64, float, Decimal, bytes, "
        "datetime, a dataclass, an Enum or Literal of strings, list[T], dict[str, T], tuple[A, B], T | None or Any"
    )


def unalias(hint: Any) -> Any:
    """Resolves a `NewType` or a `type` statement."""
    target = getattr(hint, "__supertype__", None) or getattr(hint, "__value__", None)
    return hint if target is None or get_origin(hint) else unalias(target)


def documented(item: Any) -> Schema:
    """Returns a docstring as a description, unless it is the signature that `dataclass` substitutes."""
    text = item.__doc__
    return {"description": inspect.cleandoc(text)} if text and not text.startswith(f"{item.__name__}(") else {}


@contextmanager
def defining(what: str) -> Iterator[None]:
    """Names the declaration in which a mistake was found."""
    try:
        yield
    except (TypeError, NameError) as error:
        raise TypeError(f"{what}: {error}") from None
