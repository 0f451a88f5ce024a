"""Each fast path must have the results, errors and side effects of the general code, and must often be taken."""

import json
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, timezone
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest
from random_types import TRACE, Type, damage, mutate, random_record, random_type

from quorate.typed import Arguments, Context, Int64, Machine, QueryContext, Table, _json, _keys, command, query
from quorate.typed._codec import Codec, Record, derive, stored_form
from quorate.typed._compiler import compiled
from quorate.typed._flat import arguments_reader, row_reader
from quorate.typed.testing import Harness

#: The general converters of records and of the scalars that have a shortcut.
GENERAL = {"_load", "_encode", "integer", "text", "boolean", "look_up", "encode_time"}


def observe(function: Callable[..., object], *args: object) -> tuple[object, set[str]]:
    """Returns what a plugin could observe of a call, and the names of the functions that ran."""
    called: set[str] = set()
    TRACE.clear()
    sys.setprofile(lambda frame, event, _: called.add(frame.f_code.co_name))
    try:
        result = function(*args)
    except Exception as error:
        result = error
    finally:
        sys.setprofile(None)
    trace = list(TRACE)
    return (type(result), str(result) if isinstance(result, Exception) else repr(result), trace), called


class Comparison(Counter[bool]):
    """Counts the calls that did and did not avoid the general functions."""

    def check(self, fast: Callable[..., object], general: Callable[..., object], slow: set[str], *args: object) -> None:
        observed, called = observe(fast, *args)
        assert observed == observe(general, *args)[0], args
        self[slow.isdisjoint(called)] += 1

    def assert_share(self, share: float) -> None:
        assert share * self.total() < self[True] < self.total() - 100, self


def random_types(random: Random, levels: int) -> Iterator[tuple[Type, Codec]]:
    for _ in range(150):
        each = random_record(random, levels) if random.randrange(5) else random_type(random, levels)
        yield each, derive(each.hint)


def texts(random: Random, each: Type, codec: Codec) -> Iterator[bytes]:
    """Yields valid texts, and those of other schemas, other writers and damaged rows."""
    for _ in range(6):
        value = codec.encode(each.make(0))
        yield (text := _json.dump(value))
        yield json.dumps(value, ensure_ascii=False, sort_keys=True, separators=(",", ":")).encode()
        yield json.dumps(mutate(random, value), separators=(",", ":")).encode()
        yield from (damage(random, text) for _ in range(4))


@pytest.mark.parametrize("form", [lambda codec: codec, stored_form], ids=["results", "rows"])
def test_writers(form: Callable[[Codec], Codec]) -> None:
    random, comparison = Random(1), Comparison()
    for each, codec in random_types(random, 2):
        fast, general = form(compiled(codec)), form(codec)
        for risk in [0, 0.2] * 10:
            comparison.check(fast.dump, general.dump, GENERAL, each.make(risk), "value")
    comparison.assert_share(0.2)


@pytest.mark.parametrize("way", ["decode", "load"])
def test_readers(way: str) -> None:
    random, comparison = Random(2), Comparison()
    for each, codec in random_types(random, 2):
        fast = compiled(codec)
        for text in texts(random, each, codec):
            with suppress(_json.Mismatch):
                comparison.check(getattr(fast, way), getattr(codec, way), GENERAL, _json.parse(text))
    comparison.assert_share(0.3)


def test_flat_rows() -> None:
    random, comparison = Random(3), Comparison()
    for each, codec in random_types(random, 0):
        read = row_reader(compiled(codec))
        for text in texts(random, each, codec):
            comparison.check(read, codec.read, {"parse"}, text)
    comparison.assert_share(0.15)


def test_flat_arguments() -> None:
    random, accepted = Random(4), 0
    for each, codec in random_types(random, 0):
        if codec.record:
            parameters = Record(SimpleNamespace)
            for name, part in codec.record.fields.items():
                parameters.add(name, part, codec.record.defaults[name])
            read = arguments_reader(parameters.codec)
            for text in texts(random, each, codec):
                if (args := read(text + b"}")) is not None:
                    assert repr(args) == repr(parameters.codec.decode(_json.parse(text)))
                    accepted += 1
    assert accepted > 800


def test_names_are_text() -> None:
    names = ["a'\"\\", "%d", "{v0}", ".*", "x; raise", "\n", "ﬁ"]
    parameters = Record(SimpleNamespace)
    for name in names:
        parameters.add(name, derive(int), None)
    values, fast = dict.fromkeys(names, 1), compiled(parameters.codec)
    assert fast.dump(SimpleNamespace(**values), "") == _json.dump(values)
    assert fast.decode(values) == arguments_reader(fast)(_json.dump(values) + b"}") == values


@dataclass
class Checked:
    count: int

    def __post_init__(self) -> None:
        TRACE.append("check")


class Requests(Machine):
    @command(routing_key="route")
    def add(self, ctx: Context, route: str, count: int, note: str | None = None) -> str:
        return repr((ctx.routing_key, route, count, note))

    @query(access=["user"])
    def get(self, ctx: QueryContext) -> int:
        return 1

    @command
    def check(self, ctx: Context, args: Arguments[Checked]) -> None: ...


def test_requests() -> None:
    random, comparison = Random(5), Comparison()
    fast, general = Harness(Requests), Harness(Requests)
    general._dispatcher._by_head.clear()
    requests = [
        b'{"method":"add","args":{"route":"r","count":10}}',
        b'{"method":"add","args":{"count":-1,"note":"a","route":""}}',
        b'{"method":"get","args":{}}',
        b'{"method":"check","args":{"count":1}}',
    ]
    for round in range(600):
        if round == 300:
            fast.set_user("issuer", "ada")
            general.set_user("issuer", "ada")
        request = damage(random, random.choice(requests)) if round % 2 else random.choice(requests)
        way = random.choice(["submit", "query"])
        comparison.check(getattr(fast, way), getattr(general, way), {"parse"}, request)
    comparison.assert_share(0.15)


def test_compiling_runs_none_of_the_plugins_code() -> None:
    random = Random(6)
    for _, codec in random_types(random, 2):
        TRACE.clear()
        row_reader(compiled(codec))
        assert not TRACE


def trace(*args: object, **kwargs: object) -> int:
    TRACE.append("called")
    return 1


def initialize(self: Any, count: int) -> None:
    vars(self)["count"] = trace()


class Meta(type):
    def __call__(cls, count: int) -> object:
        return super().__call__(trace())


@pytest.mark.parametrize(
    ("metaclass", "namespace"),
    [
        (type, {"__init__": initialize}),
        (type, {"__setattr__": trace}),
        (type, {"__del__": trace}),
        (type, {"count": property(trace, trace)}),
        (type, {"count": field(default_factory=trace), "__annotations__": {"count": None}}),
        (Meta, {}),
    ],
)
def test_a_class_with_its_own_code_gets_no_sample(metaclass: type, namespace: dict[str, object]) -> None:
    cls = dataclass(metaclass("Own", (), {"__annotations__": {"count": int}, **namespace}))
    TRACE.clear()
    row_reader(compiled(derive(cls)))
    assert not TRACE


def test_a_constructor_may_take_the_fields_in_another_order() -> None:
    @dataclass
    class Swapped:
        a: int
        b: int

        def __init__(self, b: int, a: int) -> None:
            self.a, self.b = a, b

    assert row_reader(compiled(derive(Swapped)))(b'{"a":1,"b":2}') == Swapped(a=1, b=2)


def test_a_plain_class_gets_a_sample() -> None:
    @dataclass
    class Plain:
        time: datetime

    assert {"__init__", "format_utc"} <= observe(compiled, derive(Plain))[1]


@pytest.mark.parametrize("hint", [int, Int64, str, tuple[int]])
def test_keys(hint: Any) -> None:
    random, encoding, decoding = Random(7), Comparison(), Comparison()
    table, ctx = Table[hint, int]("rows"), QueryContext("")
    table._define()
    ctx._route = ctx.routing_key, b"route"
    base = table._base(ctx)

    def encode(key: object) -> bytes:
        try:
            return base + table._key.encode(key)
        except _json.Mismatch as error:
            raise table._invalid_key(key, error) from None

    def decode(location: bytes, offset: int) -> object:
        try:
            return table._key.decode(location, offset)
        except ValueError as error:
            raise table._outdated_key(location[offset:], error) from None

    for key in [True, 1.0, "a", (1,), *(sign * 2**bits - d for bits in range(65) for sign in (1, -1) for d in (0, 1))]:
        encoding.check(lambda key: table._locate(ctx, key), encode, {"encode"}, key)
        if type(key) is int and abs(key) < 2**63:
            encoded = _keys.INTEGER + (key + 2**63).to_bytes(8)
            for each in (encoded, encoded[:-1], damage(random, encoded)):
                decoding.check(table._load_key, decode, {"decode"}, base + each, len(base))
    if hint in (int, Int64):
        encoding.assert_share(0.2)
        decoding.assert_share(0.08)


def test_route_prefixes() -> None:
    for position in (b"", b"a%b", b"\0", b"a\0\x01\0\xff"):
        assert _keys.route_prefix(position) == _keys.ROUTED.key(position)


class Unusual(str):
    """Takes the general path."""


def test_times() -> None:
    random, comparison = Random(8), Comparison()
    first, last = (_json.milliseconds(time.replace(tzinfo=UTC)) for time in (datetime.min, datetime.max))
    also_utc = timezone(timedelta(), "also UTC")
    for _ in range(1000):
        time_ms = random.choice([random.randrange(first, last), random.randrange(2**43)])
        time = _json.EPOCH + timedelta(milliseconds=time_ms)
        assert repr(_json.time_at(time_ms)) == repr(time)
        time += timedelta(microseconds=random.randrange(1000))
        text = _json.encode_time(time)
        assert text == _json.encode_time(time.astimezone(also_utc))
        for each in (text, damage(random, text.encode()).decode(errors="surrogateescape"), text[:11] + "24:00:00.000Z"):
            comparison.check(_json.decode_time, lambda text: _json.decode_time(Unusual(text)), {"utc"}, each)
        assert "utc" not in observe(_json.decode_time, text)[1] | observe(_json.encode_time, time)[1]


@pytest.mark.parametrize("time", ["2026-01-01T24:00:00.000Z", "2026-02-30T00:00:00.000Z", "0000-01-01T00:00:00.000Z"])
def test_a_flat_row_has_a_valid_time(time: str) -> None:
    @dataclass
    class Stamp:
        time: datetime

    with pytest.raises(_json.Mismatch, match="time: expected an RFC 3339 time"):
        row_reader(compiled(derive(Stamp)))(_json.dump({"time": time}))
