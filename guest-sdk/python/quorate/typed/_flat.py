r"""Reads a short record of scalar fields with a regular expression, which costs less than parsing its JSON.

The expression matches only compact JSON, with the fields in their declared order or sorted. For the fields `count: int`
and `note: str | None`, it has the form `\{"count":(INTEGER)(?:,"note":"(TEXT)")?\}`. Any other text is parsed, such as
one with an escape, or an added or removed field. That is decided before any of the plugin's code runs.
"""

import re
from collections.abc import Callable
from datetime import datetime
from types import SimpleNamespace
from typing import Any

from . import _json
from ._codec import Codec, Record
from ._samples import exercise
from ._source import Source

_Read = Callable[[bytes], Any]

_KINDS = ("integer", "boolean", "string")
#: The expression costs more for each byte of text than the parser does.
_BYTES_PER_FIELD_MAX = 64

#: Fifteen digits are within the range of integers.
_INTEGER = rb"([1-9][0-9]{0,14}+|0|-[1-9][0-9]{0,14}+)"
_TEXT = rb'"([ !#-\[\]-\xff]*+)"'
# Counted repeats would cost more.
_TIME = rb'"(dddd-dd-ddT(?:[01]d|2[0-3]):dd:dd\.dddZ)"'.replace(b"d", b"[0-9]")
#: A comma, unless all earlier fields are absent.
_COMMA_UNLESS_FIRST = rb"(?:(?<=\{)|(?<!\{),)"


def row_reader(codec: Codec) -> _Read:
    """Returns an equivalent of `codec.read`."""
    if not (record := codec.record):
        return codec.read
    # The Rust SDK sorts the fields of its rows.
    return _reader(record, [tuple(record.fields), tuple(sorted(record.fields))], b"", codec.read)


def arguments_reader(codec: Codec) -> _Read:
    """Returns a function that decodes the rest of a request after `"args":`, or returns None if it must be parsed."""
    # The class of `Arguments[T]` may run code, which must wait until the caller has been checked.
    if not (record := codec.record) or record.cls is not SimpleNamespace:
        return _decline
    # A canonical request is sorted.
    return _reader(record, [tuple(sorted(record.fields)), tuple(record.fields)], b"}", _decline)


def _decline(text: bytes) -> None:
    return None


def _reader(record: Record, orders: list[tuple[str, ...]], suffix: bytes, otherwise: _Read) -> _Read:
    """Returns a function that tries each order of the fields in turn."""
    if all(field.present().form()[0] in _KINDS for field in record.fields.values()):
        for order in reversed(dict.fromkeys(orders)):
            otherwise = _ordered_reader(record, order, suffix, otherwise)
    return otherwise


def _ordered_reader(record: Record, order: tuple[str, ...], suffix: bytes, otherwise: _Read) -> _Read:
    source = Source("text", otherwise=otherwise, parse_time=datetime.fromisoformat)
    variables = {name: f"v{index}" for index, name in enumerate(record.fields)}
    pattern, comma, conversions = b"", b"", []
    for name in order:
        field, variable = record.fields[name], variables[name]
        group, conversion = _form(source, field.present(), variable)
        member = comma + re.escape(_json.dump(name)) + b":" + group
        pattern += b"(?:%b)?" % member if field.nullable else member
        comma = _COMMA_UNLESS_FIRST if field.nullable and comma != b"," else b","
        conversions.append((f"if {variable} is not None: " if field.nullable else "") + f"{variable} = {conversion}")
    fullmatch = source.constant(re.compile(rb"\{%b\}%b" % (pattern, re.escape(suffix))).fullmatch)
    source.add(1, f"match = len(text) <= {_BYTES_PER_FIELD_MAX * max(len(order), 1)} and {fullmatch}(text)", "try:")
    source.add(2, "if match:")
    source.add(3, f"[{', '.join(variables[name] for name in order)}] = match.groups()", *conversions)
    source.add(1, "except (ValueError, KeyError): match = None", "if not match: return otherwise(text)")
    source.add_creation(record.cls, variables)
    read = source.build()
    exercise(record, read, lambda sample: _json.dump({name: sample[name] for name in order}) + suffix)
    return read


def _form(source: Source, codec: Codec, variable: str) -> tuple[bytes, str]:
    """Returns the pattern of a scalar, and the expression that converts its group."""
    if codec.members:
        members = {name.encode(): member for name, member in codec.members.items()}
        return _TEXT, f"{source.constant(members)}[{variable}]"
    match codec.form():
        case "integer", _:
            return _INTEGER, f"int({variable})"
        case "boolean", _:
            return b"(true|false)", f"{variable} == b'true'"
        case "string", "date-time":
            return _TIME, f"parse_time({variable}.decode())"
    text = f"{variable}.decode()"
    return _TEXT, text if codec.load is _json.text else f"{source.constant(codec.load)}({text})"
