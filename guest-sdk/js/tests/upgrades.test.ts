import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine, page, type Schema, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";
import { fromBytes, toBytes } from "../quorate/typed/binary.ts";
import { KEY_BYTES_MAX, type RawStore, Store } from "../quorate/typed/host.ts";
import { MemoryHost } from "../quorate/typed/memory-host.ts";

const KEYS = [-(2n ** 63n), -1n, 2n ** 63n - 1n];
const Old = { name: z.string() };
const routed = { args: { show: z.string() }, routingKey: "show" } as const;

function version<R extends Schema>(stateVersion: number, row: R) {
  const seats = table(z.int64(), row);
  return machine({ stateVersion, tables: { seats } }).query("list", { ...routed, result: page(seats) }, (ctx) =>
    ctx.db.seats.page(),
  );
}

function filled() {
  const group = new Harness(
    version(0, Old).command("fill", routed, (ctx) => {
      for (const key of KEYS) ctx.db.seats.put(key, { name: "é" });
    }),
  );
  for (const show of ["a", "a\0"]) group.call("fill", { show });
  return group;
}

const rows = (value: unknown) => ({ rows: KEYS.map((key) => ({ key, value })) });

test("removed fields and new defaults need no migration", () => {
  const group = filled().upgrade(version(0, z.strictObject({ price: z.int().default(5) })));
  assert.deepEqual(group.call("list", { show: "a" }), rows({ price: 5 }));
});

test("an outdated row names its table, key, field and the remedy", () => {
  const group = filled().upgrade(version(0, { price: z.int() }));
  assert.throws(() => group.call("list", { show: "a" }), /row -9223372036854775808 of table seats.*price.*migrate/);
});

test("a migration converts the rows of every routing key", () => {
  const group = filled().upgrade(
    version(1, z.string()).migrate({ from: 0 }, (ctx) => ctx.convert("seats", Old, ({ name }, _, show) => name + show)),
  );
  for (const show of ["a", "a\0"]) assert.deepEqual(group.call("list", { show }), rows(`é${show}`));
  assert.throws(() => group.upgrade(version(0, Old)), /no migration from state version 1 to 0/);
});

test("a failed migration keeps the old version and state", () => {
  const group = filled();
  const next = version(1, z.int().min(0)).migrate({ from: 0 }, (ctx) =>
    ctx.convert("seats", Old, (_, key) => (key < 0n ? 1 : -1)),
  );
  assert.throws(() => group.upgrade(next), /Too small/);
  assert.deepEqual(group.call("list", { show: "a" }), rows({ name: "é" }));
});

test("a migration adopts the state of an untyped plugin", () => {
  const group = new Harness(machine({}));
  for (const key of KEYS) group.store.put(String(key), "é");
  const next = version(1, z.string()).migrate({ from: 0 }, (ctx) => {
    const decoder = new TextDecoder();
    for (const { key, value } of ctx.store.prefix("")) {
      ctx.under("a").seats.put(BigInt(decoder.decode(key)), decoder.decode(value));
      ctx.store.delete(key);
    }
  });
  assert.deepEqual(group.upgrade(next).call("list", { show: "a" }), rows("é"));
  assert.equal(group.store.get("-1"), undefined);
});

test("a raw scan finds every long key, and stays within the group's key limit", () => {
  const long = "a".repeat(KEY_BYTES_MAX);
  for (const keys of [
    [long, "b"],
    [long, `${long}a`, `${long}b`, "b"],
  ]) {
    const bytesMax = Math.max(...keys.map((key) => key.length));
    // The harness has no way to raise its key limit.
    const scan: RawStore["scan"] = (start, end, limit, reverse) => {
      assert.ok(start.length <= bytesMax);
      const found = keys.filter((key) => key >= fromBytes(start) && (!end || key < fromBytes(end)));
      return (reverse ? found.reverse() : found)
        .slice(0, limit)
        .map((key) => ({ key: toBytes(key), value: toBytes("") }));
    };
    const pairs = new Store({ ...new MemoryHost().store, scan }).scan("", null, false, 1);
    assert.deepEqual(
      Array.from(pairs, ({ key }) => keys.indexOf(fromBytes(key))),
      [...keys.keys()],
    );
  }
});
