"""Random type hints, and values and JSON texts that have them or nearly do."""

import inspect
from collections.abc import Callable
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from random import Random
from typing import Annotated, Any, Literal

from quorate.typed import Int64, Uint64

#: What the classes' own code has observed.
TRACE: list[object] = []


class Text(str): ...


class Time(datetime): ...


class Number(IntEnum):
    ONE = 1


TEXTS = ["", "a", "tea", "1", "zoë😀", "%d {v0}", "\x7f/", "x" * 300, 'a"b', "\\", "\n", "\x1f", "'\"); raise #"]
Color = Enum("Color", {f"C{index}": text for index, text in enumerate(TEXTS)})
TIMES = [
    datetime(2026, 1, 2, 3, 4, 5, 678000, UTC),
    datetime(1999, 12, 31, 14, 59, 58, 999999, UTC),
    datetime(1, 1, 1, tzinfo=UTC),
    datetime(9999, 10, 20, 23, tzinfo=UTC),
    datetime(2026, 1, 1, tzinfo=timezone(timedelta(hours=2))),
]
SCALARS = [
    *[(int, [0, 7, -1, 1000, -123456, 10**15 - 1, 10**15, 2**53 - 1, 1 - 2**53])] * 3,
    *[(str, TEXTS[:7] * 3 + TEXTS)] * 2,
    (bool, [False, True]),
    (datetime, TIMES),
    (Color, [*Color][:7] * 3 + [*Color]),
    (Literal["tea", "%d {v0}", "\\"], ["tea", "%d {v0}", "\\", "".join("tea")]),
    (Annotated[int, "Described."], [3]),
    (Int64, [0, -(2**63)]),
    (Uint64, [2**64 - 1]),
    (Decimal, [Decimal("-19.90")]),
    (bytes, [b"", b"\xff\xfe"]),
    (float, [0.5, -0.0, 1e22, 3]),
    (Any, [None, 1, {"a": [True]}]),
]
#: Most of these have the wrong type for a given field, or an unusual form of the right one.
STRAYS = [
    *(None, True, 1, 1.0, 1.5, 2**53, -(2**53), Number.ONE, float("nan"), "tea", Text("tea"), "\ud800", b"a", [], {}),
    *(Color.C1, datetime(2026, 1, 1), Time(2026, 1, 1, tzinfo=UTC)),
]
#: Includes the variables and placeholders of the generated code.
NAMES = ["a", "b", "ab", "é", "self", "v0", "v1", "text", "record", "type", "encode", "attribute0", "attribute1"]
EDITS = [
    *(b"", b" ", b",", b'"', b"\\", b"\\n", b"\\ud800", b"\n", b"\xff", b"\xc3", b"{", b"}", b"-", b"z", b".0", b"e1"),
    *(b"0", b"1", b"4", b"9", b"null", b',"a":1', b'"new":1,', b"+00:00"),
]


@dataclass
class Type:
    hint: Any
    #: Returns a value, in which each part is a stray one with the given probability.
    make: Callable[[float], Any]


def random_type(random: Random, levels: int) -> Type:
    kind = random.randrange(12) if levels else 11
    if kind == 0:
        return random_record(random, levels - 1)
    if kind > 3:
        hint, values = random.choice(SCALARS)
        return _type(random, hint, lambda _: random.choice(values))
    item = random.choice([random_type, random_record])(random, levels - 1)
    if kind == 1:
        return _type(random, list[item.hint], lambda risk: [item.make(risk) for _ in range(random.randrange(3))])
    if kind == 2:
        return _type(random, dict[str, item.hint], lambda risk: {random.choice(TEXTS): item.make(risk)})
    return _type(random, tuple[item.hint, int], lambda risk: (item.make(risk), 1))


def _type(random: Random, hint: Any, make: Callable[[float], Any]) -> Type:
    return Type(hint, lambda risk: random.choice(STRAYS) if random.random() < risk else make(risk))


def _optional(random: Random, some: Type) -> Type:
    return Type(some.hint | None, lambda risk: some.make(risk) if random.randrange(3) else None)


def _traced(name: str, value: object) -> Callable[[], object]:
    return lambda: TRACE.append(("default", name)) or value


def _get(self: object, name: str) -> object:
    if name in NAMES:
        TRACE.append(("get", name))
    return object.__getattribute__(self, name)


def _check(self: object) -> None:
    TRACE.append(("check", text := repr(self)))
    if "=7" in text:
        raise ValueError("seven")


def _new(cls: type, /, *args: object, **kwargs: object) -> object:
    TRACE.append(("new", len(args), *kwargs))
    return object.__new__(cls)


def random_record(random: Random, levels: int) -> Type:
    parts, required, defaulted = {}, [], []
    for name in random.sample(NAMES, random.randrange(5)):
        part = random_type(random, levels)
        if part.hint is not Any and random.randrange(4) == 0:
            part = _optional(random, part)
        elif part.hint is not Any and random.randrange(4) == 0:
            defaulted.append((name, part.hint, field(default_factory=_traced(name, part.make(0)))))
            parts[name] = part
            continue
        required.append((name, part.hint))
        parts[name] = part
    options = {option: random.randrange(6) == 0 for option in ("frozen", "kw_only", "slots")}
    hooks = {"__post_init__": _check, "__getattribute__": _get}
    namespace = {name: hook for name, hook in hooks.items() if random.randrange(6) == 0}
    cls = make_dataclass("Random", required + defaulted, namespace=namespace, **options)
    if random.randrange(10) == 0:
        signature = inspect.signature(cls)
        cls.__new__, cls.__signature__ = staticmethod(_new), signature
    subclass = type("Subclass", (cls,), {})

    def make(risk: float) -> object:
        # Bypasses `__post_init__`, as a change to a field does.
        record = object.__new__(subclass if random.random() < risk else cls)
        for name, part in parts.items():
            object.__setattr__(record, name, part.make(risk))
        return record

    return _type(random, cls, make)


def mutate(random: Random, value: Any) -> object:
    """Returns a JSON value with a few stray, missing, added or reordered parts."""
    if random.randrange(12) == 0:
        return random.choice([None, True, 1, 1.0, 2**53, "tea", "\ud800", [], {}])
    if isinstance(value, list):
        return [mutate(random, item) for item in value]
    if not isinstance(value, dict):
        return value
    fields = [(name, mutate(random, item)) for name, item in value.items() if random.randrange(8)]
    if random.randrange(8) == 0:
        fields.append(("new", 1))
    if random.randrange(8) == 0:
        random.shuffle(fields)
    return dict(fields)


def damage(random: Random, text: bytes) -> bytes:
    """Inserts, replaces or deletes a few bytes, often next to punctuation."""
    punctuation = [at + 1 for at, byte in enumerate(text) if byte in b'{}:,"']
    at = random.choice(punctuation) if punctuation and random.randrange(2) else random.randrange(len(text) + 1)
    return text[:at] + random.choice(EDITS) + text[at + random.randrange(2) :]
