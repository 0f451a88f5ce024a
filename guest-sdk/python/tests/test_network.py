"""Messages between harnesses."""

import json
from pathlib import Path

import pytest

import probe_stub as stub
from machine import Probe, Refused
from quorate.typed import Context, HttpRequest, HttpResponse, Message, Outcome, ScheduledContext, callback, command
from quorate.typed.testing import Harness, Network

VECTORS = json.loads((Path(__file__).parents[3] / "tests/typed/vectors.json").read_bytes())


class Sender(Probe):
    @command
    def ask(self, ctx: Context, group: str, again: bool = False, fail: bool = False) -> None:
        ctx.send(group, stub.Probe.sign(), self.signed, group, again)
        if fail:
            raise Refused()

    @callback
    def signed(self, ctx: ScheduledContext, outcome: Outcome[stub.Caller | None], group: str, again: bool) -> None:
        assert outcome.status == "applied" and outcome.result and ctx.caller() is None
        ctx.info(f"{outcome.result.tenant} {outcome.result.name} {outcome.result.role}")
        if again:
            self.ask(ctx, group, again)

    @command(routing_key="route")
    def misroute(self, ctx: Context, route: str) -> None:
        ctx.send("east", Message[None](b"other", stub.Probe.cancel(route="a", id="a").command), self.crash_done, "key")


def rows(group: Harness, route: str = "r") -> dict[str, str]:
    return {row.key[0]: row.value.value for row in group.call(Probe.list_rows, route).rows}


def test_delivery_continues_until_only_absent_names_remain() -> None:
    east, west = Harness(Sender), Harness(Probe)
    network = Network({"east": east, "west": west})
    east.call(Probe.forward, "r", "late", "north", "add", amount=5)
    for id, kind, amount in ("one", "add", 1), ("low", "add", -2), ("crash", "crash", 0), ("to", "fill", 0):
        east.call(Probe.forward, "r", id, "west", kind, amount=amount)
    east.call(Sender.misroute, "r")
    network.deliver()
    assert rows(east) == {
        "one": "applied 1",
        "low": "rejected NEGATIVE -2",
        "crash": "rejected $TRAPPED",
        "key": "rejected INVALID_ARGUMENTS",
    }
    assert (rows(west, "to"), east.call(Probe.add, "one+", 0)) == ({"sent": "r"}, 1)
    assert "probe crashed" in west.logs[-1]
    assert [sent.to for sent in east.pending] == ["north"]
    network.join("north", Harness(Probe))
    network.deliver()
    assert (rows(east)["late"], east.pending) == ("applied 5", [])


def test_every_vector_survives_the_stub() -> None:
    group, vectors = Harness(Probe), {str(id): vector for id, vector in enumerate(VECTORS["valid"])}
    for id, vector in vectors.items():
        args = {"route": "r", "id": id, "group": "self", "kind": "echo", "values": {vector["field"]: vector["json"]}}
        group.submit(json.dumps({"method": "forward", "args": args}).encode())
    Network({"self": group}).deliver()
    assert rows(group) == {id: f"applied {vector['native']}" for id, vector in vectors.items()}


def test_names_are_relative_to_the_sender_s_tenant_and_a_rejected_call_sends_nothing() -> None:
    shop = Harness(Sender)
    shop.call(Sender.ask, "bank")
    shop.call(Sender.ask, "test/bank")
    with pytest.raises(Refused):
        shop.call(Sender.ask, "test/bank", fail=True)
    Network({"acme/shop": shop, "bank": Harness(Probe)}).deliver()
    assert (shop.logs, [sent.to for sent in shop.pending]) == (["INFO acme group:acme/shop group"], ["bank"])


def test_a_loop_of_messages_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate.typed._network._ROUNDS_MAX", 5)
    group = Harness(Sender)
    group.call(Sender.ask, "self", again=True)
    with pytest.raises(RuntimeError, match="still sending after 5 messages"):
        Network({"self": group}).deliver()


def test_a_function_serves_an_endpoint() -> None:
    def repeat(request: HttpRequest) -> HttpResponse | None:
        count = request.path[1:]
        assert request == HttpRequest("POST", request.path, headers={"x-probe": count}, body=b"a\n")
        return HttpResponse(402, headers={"Content-Type": "t"}, body=b"a\n" * int(count)) if int(count) else None

    group = Harness(Probe)
    for count in "0", "2", "20000", "manual":
        group.call(Probe.fetch, "r", count, "pay", "POST", f"/{count}", "a\n")
    group.answer_applied(group.pending[-1], HttpResponse(200, body=b"\xff"))
    network = Network({"shop": group})
    network.serve("pay", repeat)
    network.deliver()
    found = rows(group)
    assert 32_000 < len(found.pop("20000")) < 32_768
    assert found == {"0": "unknown", "2": "applied 402 t a\na\n", "manual": "applied 200  \ufffd"}
