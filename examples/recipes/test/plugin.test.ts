// Runs the plugin in the harness and on the engine, and compares the manual's code with its files.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import plugin from "../plugin/machine.ts";
import { Harness } from "../plugin/quorate/testing.ts";
import { blocks, Sandbox, shell } from "./support.ts";

const DAY_MS = 86_400_000;

test("the job runs at 09:00 in Berlin on every day of a year", () => {
  const group = new Harness(plugin);
  const berlin = new Intl.DateTimeFormat("sv", { timeZone: "Europe/Berlin", dateStyle: "short", timeStyle: "medium" });
  for (let day = 0; day < 365; day++) {
    const date = new Date(Date.UTC(2026, 0, 1) + day * DAY_MS).toISOString().slice(0, 10);
    const candidates = ["07", "08"].map((hour) => Date.parse(`${date}T${hour}:00Z`));
    const due = candidates.find((time) => berlin.format(time) === `${date} 09:00:00`) ?? NaN;
    if (day === 0) assert.deepEqual(group.call("startDaily"), new Date(due));
    group.advance(due - 1 - group.time.getTime());
    assert.equal(group.events("opened").length, day);
    group.advance(1);
    assert.deepEqual(group.events("opened").slice(day), [{ day: date }]);
  }
  group.call("stopDaily");
  group.advance(2 * DAY_MS);
  assert.equal(group.events("opened").length, 365);
});

test("a large integer in a response stays exact", () => {
  const group = new Harness(plugin);
  group.call("charge");
  group.answer(group.outbox[0], { status: "applied", result: { status: 200, body: '{"id":9007199254740993}' } });
  assert.deepEqual(group.events("charged"), [{ id: 2n ** 53n + 1n }]);
});

test("the engine agrees with the harness", (t) => {
  const component = `${new Sandbox(t).directory}/shop.wasm`;
  shell(`quorate plugin build plugin --out '${component}'; quorate plugin test '${component}' plugin/tests.toml`);
});

test("the manual shows the code that is tested", () => {
  const files = ["plugin/daily.ts", "plugin/customers.ts", "copy.ts", "plugin/charges.ts"];
  const sources = files.map((file) => readFileSync(file, "utf8"));
  assert.equal(blocks("ts").length, files.length);
  for (const [at, block] of blocks("ts").entries()) assert.ok(sources[at].includes(block), block);
});
