"""Finds the fields of an index and their types, during the build."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ._codec import Codec

INDEX_FIELDS_MAX = 8

#: The index type of each JSON Schema type and format.
_TYPES: dict[tuple[object, object], str] = {
    ("string", None): "string",
    ("string", "date-time"): "string",
    ("integer", None): "integer",
    ("string", "int64"): "integer",
    ("string", "uint64"): "integer",
    ("boolean", None): "boolean",
}


def select(row: Codec, selector: Callable[[Any], object]) -> dict[str, tuple[str, Codec]]:
    """Returns the index type and the codec of each field that a function returns from a row, or raises `TypeError`."""
    properties = row.resolved_schema().get("properties")
    if properties is None:
        raise TypeError("only fields can be indexed; make the table's row a dataclass")
    codecs = dict(zip(properties, row.parts, strict=True))
    names = _selected_names(selector)
    if not 1 <= len(names) <= INDEX_FIELDS_MAX:
        raise TypeError(f"it has {len(names)} fields; select 1 to {INDEX_FIELDS_MAX}")
    fields = {}
    for name in names:
        if name not in codecs:
            raise TypeError(f"the row has no field `{name}`; select from {', '.join(codecs)}")
        if name in fields:
            raise TypeError(f"the field `{name}` is repeated; select it once")
        codec = codecs[name].present()
        kind = _TYPES.get(codec.form())
        if kind is None:
            raise TypeError(
                f"the field `{name}` cannot be indexed; use str, bool, int, Int64, Uint64, datetime, or an Enum or "
                "Literal of strings"
            )
        fields[name] = kind, codec
    return fields


class _Field:
    """Stands for a field's value. It supports no operation, because other SDKs could not compute the same entries."""

    def __bool__(self) -> bool:
        raise TypeError("a field has no value yet")


def _selected_names(selector: Callable[[Any], object]) -> list[str]:
    accessed: dict[object, str] = {}

    class Recorder:
        def __getattribute__(self, name: str) -> _Field:
            accessed[field := _Field()] = name
            return field

    with suppress(AttributeError, TypeError):
        result = selector(Recorder())
        selected = result if isinstance(result, tuple) else (result,)
        if accessed.keys() == set(selected):
            return [accessed[field] for field in selected]
    raise TypeError("select top-level fields unchanged, as in `lambda row: row.a` or `lambda row: (row.a, row.b)`")
