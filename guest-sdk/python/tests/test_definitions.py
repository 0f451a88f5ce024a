"""Mistakes in a machine. Each needless `type: ignore` fails mypy, so those lines also test the type hints."""

import re
from typing import Any

import pytest

from machine import Negative, Probe
from quorate.typed import Context, QueryContext, Rejection, Table, command, query
from quorate.typed._machine import Dispatcher
from quorate.typed.testing import Harness


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("@command; async def f(self, ctx) -> None: ...", "`f` is async"),
        ("def migrate(self, ctx): yield", "`migrate` is async or a generator"),
        ("@command; def migrate(self, ctx) -> None: ...", "reserved for upgrades"),
        ("@command; def _f(self, ctx) -> None: ...", "invalid name '_f'"),
        ("@command; def f(self, ctx): ...", "M.f: the result needs a type hint"),
        ("@command; def f(self, ctx, a) -> None: ...", "parameter `a`: add a type hint"),
        ("@command; def f(self, ctx, *a: int) -> None: ...", "passed by name"),
        ("@command; def f(self, a: int) -> None: ...", "must start with `self, ctx: Context`"),
        ("@query; def f(self, ctx: Context) -> None: ...", "ctx: QueryContext"),
        ("@query; def f(self, ctx) -> set[str]: ...", "unsupported type set[str]"),
        ("@query; def f(self, ctx) -> int | str: ...", "unsupported type int | str"),
        ("@query; def f(self, ctx) -> dict[int, str]: ...", "unsupported type dict[int, str]"),
        ("@query; def f(self, ctx, a: int | None = 1) -> None: ...", "must default to None"),
        ("@query(routing_key='a'); def f(self, ctx, a: Int64) -> None: ...", "required argument of type str"),
        ("@query; def f(self, ctx) -> None: ...; @command(name='f'); def g(self, ctx) -> None: ...", "`f` is already"),
        ("@scheduled; def f(self, ctx) -> int: ...", "returns None"),
        ("@callback; def f(self, ctx, a: int) -> None: ...", "outcome: Outcome[RESULT]"),
        ("@callback; def f(self, ctx, outcome: Outcome[int]) -> int: ...", "returns None"),
        ("class Bad(RemoteRejection[int]): ...", "Bad: add the receiver's code"),
        ("a = Table('a')", "M.a: add the types"),
        ("a = Table[bytes, int]('a')", "a key must be"),
        ("a = Event[int]('a'); b = Event[str]('a')", "M.b: the name `a` is already in use"),
        ("state_version = -1", "unsigned 32-bit"),
        ("def __init__(self): self.total = 0", "`self.total` would not survive"),
        ("class Bad(Rejection): code: int", "Bad.code: a Rejection reserves this name"),
    ],
)
def test_a_mistake_in_the_definition_is_explained(body: str, message: str) -> None:
    scope: dict[str, Any] = {}
    with pytest.raises(TypeError, match=re.escape(message)):
        exec("from quorate.typed import *\nclass M(Machine):\n " + body.replace("; ", "\n "), scope)
        Harness(scope["M"])


def test_rejection_codes_are_derived_and_unique() -> None:
    class HTTPLinkExpired(Rejection): ...

    class Other(Rejection, code="NEGATIVE"): ...

    assert HTTPLinkExpired.code == "HTTP_LINK_EXPIRED"
    with pytest.raises(TypeError, match="Other: the name `NEGATIVE` is already in use"):
        Dispatcher(Probe, [Negative, Other])


class Careless(Probe):
    @query
    def write(self, ctx: QueryContext) -> None:
        self.counters.put(ctx, "a", 1)  # type: ignore[arg-type]

    @command
    def wrong_key(self, ctx: Context) -> None:
        self.rows.get(ctx, "a")  # type: ignore[arg-type]

    @command
    def wrong_payload(self, ctx: Context) -> None:
        ctx.emit(self.added, 1)  # type: ignore[misc]

    @command
    def wrong_call(self, ctx: Context) -> None:
        ctx.schedule("a", ctx.time, self.run, id=1)  # type: ignore[arg-type]

    @command
    def wrong_data(self, ctx: Context) -> None:
        raise Negative(total="1")  # type: ignore[arg-type]

    @command
    def returned(self, ctx: Context) -> None:
        return Negative(total=1)  # type: ignore[return-value]

    @command
    def undeclared(self, ctx: Context) -> None:
        Table[str, int]("other").get(ctx, "a")


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (Careless.write, "a query cannot change"),
        (Careless.wrong_key, "expected 2 key parts"),
        (Careless.wrong_payload, "expected Added, not int"),
        (Careless.wrong_call, "id: expected a string"),
        (Careless.wrong_data, "total: expected an integer"),
        (Careless.returned, "instead of raising"),
        (Careless.undeclared, "as a class attribute"),
    ],
)
def test_a_mistake_in_a_method_is_not_blamed_on_the_client(method: Any, message: str) -> None:
    with pytest.raises(TypeError, match=message):
        Harness(Careless).call(method)
