// Messages between several harnesses. The probe has its own copy of the SDK.

import assert from "node:assert/strict";
import { test } from "node:test";
import probe from "../../../tests/typed/typescript/machine.ts";
import { Harness as ProbeHarness } from "../../../tests/typed/typescript/quorate/testing.ts";
import vectors from "../../../tests/typed/vectors.json" with { type: "json" };
import { machine, remote } from "../quorate/index.ts";
import { Harness, Network } from "../quorate/testing.ts";

function probes() {
  const [a, b] = [new ProbeHarness(probe), new ProbeHarness(probe)];
  const forward = (id: string, kind: string, others: object = {}) =>
    a.send("command", JSON.stringify({ method: "forward", args: { route: "r", id, group: "b", kind, ...others } }));
  const row = (name: string, number = 1) => a.call("get", { route: "r", name, number })?.value;
  return { a, b, forward, row, network: new Network({ a, b }) };
}

test("every outcome reaches its callback, which can send", () => {
  const { a, b, forward, row, network } = probes();
  forward("one", "add", { amount: 1 });
  forward("minus", "add", { amount: -2 });
  forward("crash", "crash");
  forward("key", "fill");
  forward("late", "add", { group: "acme/c", amount: 2 });
  assert.equal(network.deliver(), 5);
  assert.deepEqual(
    [row("one"), row("minus"), row("crash")],
    ["applied 1", "rejected NEGATIVE -2", "rejected $TRAPPED"],
  );
  assert.deepEqual(a.events("added"), [{ name: "one+", total: 1 }]);
  assert.deepEqual(b.call("get", { route: "key", name: "sent", number: 0 }), { value: "r" });
  assert.equal(a.outbox.length, 1);
  network.join("acme/c", new ProbeHarness(probe)).deliver();
  assert.equal(row("late"), "applied 2");
});

test("the vectors pass through the generated stub", () => {
  const { forward, row, network } = probes();
  vectors.valid.forEach(({ field, json }, at) => forward(`${at}`, "echo", { values: { [field]: json } }));
  network.deliver();
  vectors.valid.forEach(({ native }, at) => assert.equal(row(`${at}`), `applied ${native}`));
});

test("a failed callback is retried, and blocks no other", () => {
  const { a, forward, row, network } = probes();
  forward("x", "add", { amount: 13 });
  forward("y", "add", { amount: 2 });
  assert.throws(() => network.deliver(), { code: "REFUSED" });
  network.deliver();
  assert.deepEqual([row("x"), row("y")], [undefined, "applied 2"]);
  a.advance(1000);
  assert.equal(row("x", 2), "applied 13");
});

test("a function serves an endpoint", () => {
  const { a, row, network } = probes();
  a.call("fetch", { route: "r", id: "x", endpoint: "pay", method: "PUT", path: "/p?q", body: "ü\n" });
  assert.equal(network.deliver(), 0);
  network.serve("pay", ({ method, path, headers, text }) => ({ status: 404, json: [method, path, headers, text()] }));
  network.deliver();
  assert.equal(row("x"), 'applied 404 application/json ["PUT","/p?q",{"x-probe":"x"},"ü\\n"]');
});

test("the caller is the group, a rejected call sends nothing, and a loop is stopped", () => {
  const ping = remote("ping", {});
  const plugin = machine({ rejections: { NO: "No." } })
    .command("ping", {}, (ctx) => {
      ctx.log.info(ctx.caller());
      ctx.send("loop", ping());
    })
    .command("fail", {}, (ctx) => {
      ctx.send("loop", ping());
      throw ctx.reject("NO");
    });
  const loop = new Harness(plugin);
  assert.throws(() => loop.call("fail"), { code: "NO" });
  assert.deepEqual(loop.outbox, []);
  loop.call("ping");
  assert.throws(() => new Network({ "acme/loop": loop }).deliver(), /form a loop/);
  assert.deepEqual(loop.logs[1]?.values, [{ tenant: "acme", name: "group:loop", role: "group" }]);
});
