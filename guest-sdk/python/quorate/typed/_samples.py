"""Runs a generated function on a sample value during the build, so that the snapshot has its bytecode specialized.

Otherwise each log entry would pay for that again. No sample is made of a class with which the plugin's own code could
run, because that may have side effects.
"""

import inspect
from collections.abc import Callable
from types import MemberDescriptorType, SimpleNamespace

from ._codec import Codec, Convert, Record

#: The number of calls after which CPython has specialized a function, and those that it calls.
ROUNDS = 8

#: By JSON type. The string is also a decimal, a 64-bit integer and base64.
_SCALARS = {"string": "1000", "integer": 1000, "number": 0.5, "boolean": True, None: 1000}
_TIME = "2026-01-01T00:00:00.000Z"
_HOOKS = ("__new__", "__init__", "__post_init__", "__getattribute__", "__setattr__", "__del__")


def exercise(record: Record, function: Convert, prepare: Callable[[dict[str, object]], object]) -> None:
    """Calls a function with what `prepare` makes of a sample's JSON object."""
    if isinstance(sample := _sample(record.codec, ()), dict):
        argument = prepare(sample)
        for _ in range(ROUNDS):
            function(argument)


def _sample(codec: Codec, enclosing: tuple[Record, ...]) -> object:
    """Returns a small, valid JSON value that needs no default, or None if it cannot."""
    if record := codec.record:
        if record in enclosing or not _is_inert(record):
            return None
        fields = {name: _sample(field, (*enclosing, record)) for name, field in record.fields.items()}
        is_complete = all(fields[name] is not None or field.nullable for name, field in record.fields.items())
        return fields if is_complete else None
    if codec.nullable:
        return None if codec.present().parts else _sample(codec.present(), enclosing)
    if codec.members is not None:
        return next(iter(codec.members), None)
    if "prefixItems" in codec.schema:
        items = [_sample(part, enclosing) for part in codec.parts]
        return None if None in items else items
    kind, form = codec.form()
    if codec.wrap:
        return [] if kind == "array" else {}
    return _TIME if form == "date-time" else _SCALARS.get(kind)


def _is_inert(record: Record) -> bool:
    """Returns whether only the code of `object` and `dataclasses` creates, reads and drops an instance."""
    if record.cls is SimpleNamespace:
        return True
    for name in _HOOKS:
        hook = inspect.getattr_static(record.cls, name, None)
        is_generated = inspect.isfunction(hook) and hook.__code__.co_qualname.startswith("__create_fn__.")
        if not is_generated and hook is not vars(object).get(name):
            return False
    for name in record.fields:
        kind = type(inspect.getattr_static(record.cls, name, None))
        if kind is not MemberDescriptorType and (hasattr(kind, "__get__") or hasattr(kind, "__set__")):
            return False
    return type(record.cls) is type
