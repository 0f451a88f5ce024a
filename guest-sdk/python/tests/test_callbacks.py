"""Typed messages from one group. Each needless `type: ignore` fails mypy, so those lines also test the type hints."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

import pytest

import probe_stub as stub
from machine import Entry, Probe, Refused
from quorate import messages, ordered
from quorate.store import Context as RawContext
from quorate.store import Store
from quorate.typed import (
    NULL,
    Applied,
    Context,
    HttpRequest,
    HttpResponse,
    Int64,
    Message,
    Outcome,
    Rejection,
    Remote,
    RemoteRecord,
    ScheduledContext,
    callback,
    command,
)
from quorate.typed._declarations import REJECTIONS
from quorate.typed.testing import Harness

Raw = messages.Outcome
ADD, GET = stub.Probe.add(name="a", amount=2), HttpRequest("GET", "/")
TAG = b'{"method":"addDone","args":{"id":"a"}}'


def sender() -> Harness:
    group = Harness(Probe)
    group.call(Probe.forward, "r", "a", "acme/bank", "add", amount=2)
    return group


def run(action: Callable[[Probe, Context], object]) -> Harness:
    class Runner(Probe):
        @command
        def act(self, ctx: Context) -> None:
            action(self, ctx)

    group = Harness(Runner)
    group.call(Runner.act)
    return group


def outcome_of(raw: messages.Outcome, payload: bytes) -> Outcome["Patch"]:
    outcomes = []

    class Observer(Probe):
        @command
        def act(self, ctx: Context) -> None:
            ctx.send("bank", PATCH(Patch("a", None)), self.observe)

        @callback
        def observe(self, ctx: ScheduledContext, outcome: Outcome[Patch]) -> None:
            outcomes.append(outcome)

    group = Harness(Observer)
    group.call(Observer.act)
    group.answer(group.pending[0], raw, payload)
    (outcome,) = outcomes
    return outcome


@dataclass
class Patch(RemoteRecord):
    user_id: str = field(metadata={"json": "userId"})
    limit: Int64 | None
    note: str | None = None
    extra: Any = None


PATCH = Remote[Patch, Patch]("patch", routing_key="userId")


def test_sending_stores_nothing() -> None:
    group = sender()
    group.call(Probe.forward, "s", "zoë", "bank", "fill")
    add, fill = group.pending
    assert (add.origin, add.to, add.tag, add.callback) == ("r", "acme/bank", TAG, "addDone")
    assert add.message == ADD == Message(b"", b'{"method":"add","args":{"name":"a","amount":2}}')
    assert (fill.origin, fill.message.key, fill.tag, group.store) == ("s", "zoë".encode(), b"", {})


def test_an_answer_is_stored_as_a_call_with_an_unused_id() -> None:
    group, expected = Harness(Probe), {b"\xfe\x04": ordered(9)}
    for number, name in enumerate(["unknown", "reply", "long-reply", "rejection", "trapped", "refused"]):
        with group._transaction(None):
            group._dispatcher.answered(RawContext(17, 3, 9), Store(), messages.Answer(b"r", b"tag", Raw(name), b"\xff"))
        id = b"$answer.17.3" + b"+" * number + b"\0\x01"
        expected[b"\xfe\x01r\0\x01\x02" + id] = ordered(9) + bytes(4) + b"\0%c\0\0\0\x03tag\xff" % number
        expected[b"\xfe\x02" + ordered(9) + b"r\0\x01" + id] = b""
    assert group.store == expected


@pytest.mark.parametrize(
    ("answer", "value"),
    [
        (lambda group, sent: group.answer_applied(sent, 7), "applied 7"),
        (lambda group, sent: group.answer_rejected(sent, "NEGATIVE", data={"total": -1}), "rejected NEGATIVE -1"),
        (lambda group, sent: group.answer_rejected(sent, "OTHER", "no", Entry("a")), "rejected OTHER"),
        (lambda group, sent: group.answer(sent, Raw.TRAPPED), "rejected $TRAPPED"),
        (lambda group, sent: group.answer(sent, Raw.REFUSED), "rejected $REFUSED"),
        (Harness.answer_unknown, "unknown"),
    ],
)
def test_a_callback_runs_once_under_the_origin(answer: Any, value: str) -> None:
    group = sender()
    (sent,) = group.pending
    answer(group, sent)
    assert (group.call(Probe.get, "r", "a", 1), len(group.store)) == (Entry(value), 2)
    with pytest.raises(ValueError, match="not pending"):
        answer(group, sent)


def test_a_failed_callback_is_retried_with_its_outcome() -> None:
    group = sender()
    with pytest.raises(Refused):
        group.answer_applied(group.pending[0], 13)
    group.advance(timedelta(minutes=1))
    assert [(row.key, row.value) for row in group.call(Probe.list_rows, "r").rows] == [(("a", 2), Entry("applied 13"))]


MALFORMED = [b"", b"no\xff", b"null", b'{"code":1,"message":""}', b'{"code":"A"}', b"[" * 32768, b"9" * 32768]


@pytest.mark.parametrize("payload", MALFORMED, ids=range(len(MALFORMED)))
def test_a_callback_runs_whatever_the_payload(payload: bytes) -> None:
    rejected, applied = outcome_of(Raw.REJECTION, payload), outcome_of(Raw.REPLY, payload)
    assert rejected.status == "rejected" and applied.status == "applied"
    assert (rejected.rejection.code, rejected.rejection.message) == ("$UNTYPED", payload.decode(errors="replace"))
    with pytest.raises(ValueError, match="unexpected form"):
        _ = applied.result


def test_a_long_reply_has_no_result() -> None:
    outcome = outcome_of(Raw.REPLY, b" " * 32769)
    assert isinstance(outcome, Applied)
    with pytest.raises(ValueError, match="exceeds 32 KiB"):
        _ = outcome.result


def test_a_rejection_keeps_its_code_despite_invalid_text_and_data() -> None:
    outcome = outcome_of(Raw.REJECTION, b'{"code":"NEGATIVE","message":"\\ud800\xff","data":[1]}')
    assert outcome.status == "rejected"
    assert (outcome.rejection.message, outcome.rejection.data) == ("\ufffd\ufffd", [1])
    negative = stub.NegativeRejection.of(outcome.rejection)
    assert negative and not stub.RefusedRejection.of(outcome.rejection)
    with pytest.raises(ValueError, match="does not match the stub"):
        _ = negative.data


@pytest.mark.parametrize("depth", [64, 16_000])
def test_a_rejection_keeps_its_code_despite_deep_data(depth: int) -> None:
    data = b"[" * depth + rb'"]\"]\\"' + b"]" * depth
    outcome = outcome_of(Raw.REJECTION, b'{"message":"[[","data":%b,"code":"DEEP"}' % data)
    assert outcome.status == "rejected" and (outcome.rejection.code, outcome.rejection.message) == ("DEEP", "[[")
    with pytest.raises(ValueError, match="nests more than 64"):
        _ = outcome.rejection.data


def test_a_stub_s_record_has_the_receiver_s_keys_and_nulls() -> None:
    assert PATCH(Patch("a", None)) == Message(b"a", b'{"method":"patch","args":{"userId":"a","limit":null}}')
    assert json.loads(PATCH(Patch("a", 1, NULL)).command)["args"] == {"userId": "a", "limit": "1", "note": None}
    outcome = outcome_of(Raw.REPLY, b'{"userId":"b","limit":"2","added":1}')
    assert outcome.status == "applied" and outcome.result == Patch("b", 2)


@pytest.mark.parametrize(
    ("sent", "rest"),
    [
        (GET, b"}"),
        (HttpRequest("GET", "/", body=b"\xff\n"), b"}\n\xff\n"),
        (HttpRequest("GET", "/", json=[]), b',"headers":{"content-type":"application/json"}}\n[]'),
        (HttpRequest("GET", "/", json=0, headers={"Content-Type": "a"}), b',"headers":{"Content-Type":"a"}}\n0'),
    ],
)
def test_an_http_request_has_the_format_of_endpoints(sent: HttpRequest, rest: bytes) -> None:
    (pending,) = run(lambda _, ctx: ctx.fetch("pay", sent)).pending
    assert (pending.to, pending.message) == ("endpoint:pay", Message(b"", b'{"method":"GET","path":"/"' + rest))


def test_only_a_complete_and_shallow_body_is_parsed() -> None:
    assert HttpResponse(200, body=b" [1]\n").json() == [1]
    assert HttpResponse(200, body=b"9007199254740993").json() == 2**53 + 1
    for response in HttpResponse(200, body=b"12", truncated=True), HttpResponse(200, body=b"[" * 32000):
        with pytest.raises(ValueError, match=r"truncated|nests more than 64"):
            response.json()


def test_callbacks_are_described_but_not_callable_and_stubs_are_not_described() -> None:
    group = Harness(Probe)
    description = json.loads(group.query(b'{"method":"$describe"}'))
    args = {"type": "object", "properties": {"id": {"type": "string"}}, "required": ["id"]}
    assert description["scheduled"]["echoDone"] == {"args": args, "callback": True}
    assert "callback" not in description["scheduled"]["run"]
    assert not {"Values2", "AddArgs", "HttpResponse"} & description["$defs"].keys()
    assert all(rejection.__module__ != stub.__name__ for rejection in REJECTIONS)
    with pytest.raises(Rejection, match="is a callback, not a command"):
        group.submit(TAG)


MISTAKES: dict[str, Callable[[Probe, Context], object]] = {
    "'run' is not a @callback": lambda m, ctx: ctx.send("b", ADD, m.run, "a"),  # type: ignore[call-overload]
    "not a @scheduled": lambda m, ctx: ctx.schedule("a", ctx.time, m.add_done, id="a"),  # type: ignore[call-arg]
    "id: expected a string": lambda m, ctx: ctx.send("b", ADD, m.add_done, 1),  # type: ignore[call-overload]
    "need a callback": lambda m, ctx: ctx.send("b", ADD, id="a"),  # type: ignore[call-overload]
    "must not take an": lambda m, ctx: ctx.send("b", ADD, m.fetched, "a"),  # type: ignore[call-overload]
    "must take an": lambda m, ctx: ctx.fetch("b", GET, m.add_done, "a"),  # type: ignore[call-overload]
    "expected a Message": lambda m, ctx: ctx.send("b", GET),  # type: ignore[call-overload]
    "amount: expected an integer": lambda m, ctx: stub.Probe.add(name="", amount=""),  # type: ignore[arg-type]
    "limited to 4096 bytes": lambda m, ctx: ctx.send("b", ADD, m.add_done, "a" * (4098 - len(TAG))),
    "the limit is 65536": lambda m, ctx: ctx.fetch("b", HttpRequest("PUT", "/", body=bytes(65536))),
    "invalid group 'a/b/c'": lambda m, ctx: ctx.send("a/b/c", ADD),
    "`fetch` for an endpoint": lambda m, ctx: ctx.send("endpoint:pay", ADD),
    "invalid endpoint 'a/b'": lambda m, ctx: ctx.fetch("a/b", GET),
    "routing key `userId`": lambda m, ctx: PATCH(Patch("", None)),
    "1 to 1024 bytes": lambda m, ctx: PATCH(Patch("é" * 513, None)),
    "must start with `/`": lambda m, ctx: ctx.fetch("b", HttpRequest("GET", "charges")),
    "either `json` or `body`": lambda m, ctx: ctx.fetch("b", HttpRequest("PUT", "/", body="a", json=1)),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_a_mistake_in_a_message_is_explained(message: str) -> None:
    with pytest.raises((TypeError, ValueError), match=re.escape(message)):
        run(MISTAKES[message])
