// The shared vectors, tables and the scheduler, through the probe.

import assert from "node:assert/strict";
import { test } from "node:test";
import probe from "../../../tests/typed/typescript/machine.ts";
import { Harness } from "../../../tests/typed/typescript/quorate/testing.ts";
import vectors from "../../../tests/typed/vectors.json" with { type: "json" };

const request = (method: string, args: object) => JSON.stringify({ method, args });
const invalid = (field: string) => ({ code: "INVALID_ARGUMENTS", data: { field } });

test("valid vectors decode to native values, and encode canonically", () => {
  const group = new Harness(probe);
  for (const { field, input, json, native } of vectors.valid) {
    const args = { [field]: input ?? json };
    assert.equal(group.send("query", request("native", args)), native);
    assert.deepEqual(group.send("command", request("echo", args)), { [field]: json });
    assert.deepEqual(group.send("command", request("echo", { [field]: null })), {});
  }
});

test("invalid vectors are rejected with their path", () => {
  const group = new Harness(probe);
  for (const { field, input, path } of vectors.invalid) {
    assert.throws(() => group.send("command", request("echo", { [field]: input })), invalid(path));
  }
});

test("malformed requests are rejected", () => {
  const group = new Harness(probe);
  const nested = (depth: number) => `{"method":"echo","args":{"text":${"[".repeat(depth)}${"]".repeat(depth)}}}`;
  for (const text of ["", "null", "{}", '{"method":"echo","arg":{}}', request("echo", []), nested(63)]) {
    assert.throws(() => group.send("command", text), invalid(""));
  }
  assert.throws(() => group.send("command", nested(62)), invalid("text"));
  assert.throws(() => group.call("cancel", { route: "ü".repeat(513), id: "a" }), invalid("route"));
  for (const method of ["whoami", "run", "constructor", "$describe"]) {
    assert.throws(() => group.send("command", request(method, {})), { code: "UNKNOWN_METHOD" });
  }
  const args = { text: '\\"['.repeat(5000) };
  assert.deepEqual(group.send("command", "\ufeff" + request("echo", args)), args);
});

test("a rejection undoes writes and events", () => {
  const group = new Harness(probe);
  assert.throws(() => group.call("add", { name: "a", amount: -3 }), { code: "NEGATIVE", data: { total: -3 } });
  assert.equal(group.call("add", { name: "a", amount: 1 }), 1);
  assert.deepEqual(group.events("added"), [{ name: "a", total: 1 }]);
});

test("the harness supplies the caller, and keeps the log of a trap", () => {
  const group = new Harness(probe);
  assert.equal(group.call("sign"), undefined);
  group.caller = { name: "ada", role: "write" };
  assert.deepEqual(group.call("whoami"), group.caller);
  assert.throws(() => group.call("crash"), /probe crashed/);
  assert.deepEqual(group.logs, [{ level: "info", values: ["about to crash"] }]);
});

test("pages stay within their route and prefix", () => {
  const group = new Harness(probe);
  for (const route of ["q", "r", "r\0"]) {
    for (const name of ["", "a", "a\0"]) group.call("fill", { route, name, start: -2, count: 4, value: route });
  }
  const rows = [-2, -1, 0, 1].map((number) => ({ key: ["a", number], value: { value: "r" } }));
  for (const reverse of [false, true]) {
    const list = (after?: string) => group.call("list", { route: "r", name: "a", limit: 2, reverse, after });
    // The cursors of ["\u{10ffff}", 0] and ["", -(2 ** 63)], which lie outside the prefix.
    const first = list(reverse ? "AvSPv78AAQGAAAAAAAAAAA==" : "AgABAQAAAAAAAAAA");
    const second = list(first.next);
    assert.deepEqual([...first.rows, ...second.rows], reverse ? rows.toReversed() : rows);
    assert.equal(second.next, undefined);
    assert.throws(() => list("A".repeat(8000)), invalid("after"));
  }
});

test("scheduled calls are replaced, canceled and retried", () => {
  const group = new Harness(probe, { time: new Date(0) });
  const plan = (id: string, atMs: number, failure?: string) =>
    group.call("plan", { route: "r", id, at: new Date(atMs), failure });
  const ran = () => group.events("ran").map(({ id, attempt }) => `${id}/${attempt}`);
  for (const id of ["a", "b", "c"]) plan(id, 100);
  plan("b", 200, "reject");
  group.call("cancel", { route: "r", id: "c" });
  group.advance(99);
  assert.deepEqual(ran(), []);
  group.advance(1);
  assert.deepEqual(ran(), ["a/1"]);
  for (const failedMs of [200, 1200]) {
    assert.throws(() => group.advance(5000), { code: "REFUSED" });
    assert.equal(group.time.getTime(), failedMs);
  }
  group.advance(2000);
  assert.deepEqual(ran(), ["a/1", "b/3"]);
});
