"""Generates straight-line readers and writers for records. Compiling is expensive, so it must run during the build.

The generated code only accepts. It handles the usual form of a field itself, and passes any other value to the field's
general converter, which produces all errors. Nothing is attempted twice, so default factories, properties and
`__post_init__` run as often as without it, and in the same order. For a dataclass with the fields `count: int` and
`note: str | None`, the writer is essentially:

    def convert(record):
        if type(record) is not cls:
            return general(record)
        v0 = record.count
        if not (type(v0) is int and v0.bit_length() <= 53):
            v0 = general_count(v0)
        v1 = record.note
        if v1 is None:
            v1 = b""
        else:
            v1 = v1.encode() if needs_no_escape(v1) else general_note(v1)
            v1 = b',"note":"%b"' % v1
        return b'{"count":%d%b}' % (v0, v1)
"""

import dataclasses
from _json import encode_basestring
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from itertools import repeat
from types import SimpleNamespace
from typing import Literal

from . import _json
from ._codec import Codec, Convert, Record, convert_items
from ._samples import exercise
from ._source import Source

_Write = Callable[[object], bytes]
_Way = Literal["decode", "load"]
#: A condition on the variable `{v}`, and the expression that converts it if that holds.
_Shortcut = tuple[str, str]

_INTEGER = f"type({{v}}) is int and {{v}}.bit_length() <= {_json.INTEGER_BITS}"
_ASCII = "type({v}) is str and {v}.isascii()"
_BOOLEAN = "type({v}) is bool"
#: `translate` returns its argument if it changes nothing. The test costs less than escaping, but is wasted if it fails,
#: as it often would for a long text.
_UNESCAPED = _ASCII + " and len({v}) <= 256 and (text := {v}.encode()).translate(ESCAPED) is text"
#: Changes the bytes that JSON escapes.
_ESCAPED = bytes(0xFF if byte < 0x20 or byte in b'"\\' else byte for byte in range(256))

#: The shortcuts of scalars, by their general converter.
_READ: dict[Convert, _Shortcut] = {
    _json.integer: (_INTEGER, "{v}"),
    _json.text: (_ASCII, "{v}"),
    _json.boolean: (_BOOLEAN, "{v}"),
}
_WRITE: dict[Convert, _Shortcut] = {
    _json.integer: (_INTEGER, "{v}"),
    _json.text: (_UNESCAPED, "text"),
    _json.boolean: (_BOOLEAN, "b'true' if {v} else b'false'"),
    _json.encode_time: ("type({v}) is datetime and {v}.tzinfo is UTC", "format_utc({v})"),
}


def compiled(codec: Codec) -> Codec:
    """Returns an equivalent codec that uses less fuel."""
    decode, load = _reader(codec, "decode"), _reader(codec, "load")
    return dataclasses.replace(codec, decode=decode, load=load, write=_writer(codec))


def _add_conversion(source: Source, depth: int, variable: str, shortcut: _Shortcut | None, general: Convert) -> None:
    """Replaces a variable with its converted value."""
    otherwise = f"{source.constant(general)}({variable})"
    if shortcut is None:
        source.add(depth, f"{variable} = {otherwise}")
        return
    condition, value = (text.format(v=variable) for text in shortcut)
    if value == variable:
        source.add(depth, f"if not ({condition}): {variable} = {otherwise}")
    else:
        source.add(depth, f"{variable} = ({value}) if {condition} else {otherwise}")


def _once(record: Record, way: str, general: Convert, generate: Callable[[], Convert]) -> Convert:
    if way not in record.generated:
        # Where a record contains itself, it keeps the general converter.
        record.generated[way] = general
        record.generated[way] = generate()
    return record.generated[way]


def _reader(codec: Codec, way: _Way) -> Convert:
    general: Convert = getattr(codec, way)
    if record := codec.record:
        return _once(record, way, general, partial(_record_reader, record, way))
    return codec.wrap(*(_reader(part, way) for part in codec.parts)) if codec.wrap else general


def _record_reader(record: Record, way: _Way) -> Convert:
    source = Source("fields")
    general = f"return {source.constant(getattr(record.codec, way))}(fields)"
    variables = {name: f"v{index}" for index, name in enumerate(record.fields)}
    source.add(1, f"if type(fields) is not dict: {general}", "try:")
    for name, variable in variables.items():
        lookup = f"fields.get({name!r})" if record.defaults[name] else f"fields[{name!r}]"
        source.add(2, f"{variable} = {lookup}")
    if way == "load":
        is_known = "True"
    elif any(record.defaults.values()):
        is_known = f"{source.constant(set(variables))}.issuperset(fields)"
    else:
        is_known = f"len(fields) == {len(variables)}"
    source.add(1, f"    is_usual = {is_known}", "except KeyError: is_usual = False", f"if not is_usual: {general}")
    for name, variable in variables.items():
        field, depth = record.fields[name], 2
        source.add(1, "try:")
        if field.nullable:
            source.add(2, f"if {variable} is not None:")
            depth = 3
        elif default := record.defaults[name]:
            source.add(2, f"if {variable} is None: {variable} = {source.constant(default)}()", "else:")
            depth = 3
        field = field.present()
        shortcut = _READ.get(field.load)
        if field.members:
            members = source.constant(field.members)
            shortcut = f"type({{v}}) is str and {{v}} in {members}", f"{members}[{{v}}]"
        _add_conversion(source, depth, variable, shortcut, _reader(field, way))
        source.add(1, f"except Mismatch as error: raise error.within({name!r}) from None")
    source.add_creation(record.cls, variables)
    exercise(record, read := source.build(), dict)
    return read


def _writer(codec: Codec) -> _Write | None:
    """Returns None unless the value is a record, or nests one in lists and optional values."""
    if record := codec.record:
        return _once(record, "write", _general_writer(codec), partial(_record_writer, record))
    if (codec.nullable or "items" in codec.schema) and (write := _writer(codec.parts[0])):
        if codec.nullable:
            return lambda value: b"null" if value is None else write(value)
        return lambda values: b"[%b]" % b",".join(convert_items(repeat(write), values))
    return None


def _general_writer(codec: Codec) -> _Write:
    encode = codec.encode
    return lambda value: _json.dump(encode(value))


def _field_writer(codec: Codec) -> tuple[bytes, Convert]:
    """Returns a field's part of the template, and the general converter to its argument."""
    encode = codec.encode
    match codec.form()[0]:
        case "integer":
            return b"%d", encode
        case "string":
            return b'"%b"', lambda value: encode_basestring(encode(value)).encode()[1:-1]
    return b"%b", _writer(codec) or _general_writer(codec)


def _record_writer(record: Record) -> Convert:
    source = Source("record", UTC=UTC, datetime=datetime, ESCAPED=_ESCAPED, format_utc=_json.format_utc)
    general = source.constant(_general_writer(record.codec))
    source.add(1, f"if type(record) is not {source.constant(record.cls)}: return {general}(record)")
    # If the first field may be omitted, every field has a comma, and the first one is removed at the end.
    starts_optional = any(field.nullable for field in list(record.fields.values())[:1])
    template, values = b"", ""
    for index, (name, field) in enumerate(record.fields.items()):
        variable, present = f"v{index}", field.present()
        label = (b"," if index or starts_optional else b"") + _json.dump(name).replace(b"%", b"%%") + b":"
        slot, otherwise = _field_writer(present)
        member = label + slot
        shortcut = _WRITE.get(present.encode)
        if present.members:
            # By identity, because the hash function of an Enum is written in Python.
            texts = {id(value): otherwise(value) for value in present.members.values()}
            shortcut = f"(text := {source.constant(texts)}.get(id({{v}})))", "text"
        source.add(1, "try:", f"    {variable} = record.{source.attribute(name)}")
        if field.nullable:
            source.add(2, f"if {variable} is None: {variable} = b''", "else:")
            _add_conversion(source, 3, variable, shortcut, otherwise)
            source.add(3, f"{variable} = {member!r} % {variable}")
        else:
            _add_conversion(source, 2, variable, shortcut, otherwise)
        source.add(1, f"except Mismatch as error: raise error.within({name!r}) from None")
        template += b"%b" if field.nullable else member
        values += f"{variable}, "
    if starts_optional:
        source.add(1, f"return b'{{%b}}' % ({template!r} % ({values}))[1:]")
    else:
        source.add(1, f"return {b'{%b}' % template!r} % ({values})")
    write = source.build()
    # Parameters load as a dict, and only scheduled calls and callbacks write them.
    if record.cls is not SimpleNamespace:
        exercise(record, write, record.codec.load)
    return write
