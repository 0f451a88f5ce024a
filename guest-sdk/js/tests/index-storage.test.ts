// The bytes that all SDKs must agree on: the shared vectors, the steps of a build, and the state after a slice.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import vectors from "../../../tests/typed/indexes.json" with { type: "json" };
import { machine, table, unique } from "../quorate/index.ts";
import type { Binary } from "../quorate/typed/binary.ts";
import { BUILD_TIMER, UPGRADE_TIMER } from "../quorate/typed/index-builds.ts";
import { encodeValues, type Field, type Index, indexLabel, readFields } from "../quorate/typed/index-definitions.ts";
import { decodeState, encodeState } from "../quorate/typed/index-state.ts";
import { encodePart, INDEX_STATE } from "../quorate/typed/keys.ts";
import { TestRange } from "./ranges.ts";

const fromHex = (hex: string): Binary => Buffer.from(hex, "hex").toString("latin1");

test("entries match the vectors", () => {
  for (const { fields, row, values } of vectors.entries) {
    const encoded = encodeValues(fields as Field[], readFields(row));
    assert.equal(encoded, values === null ? undefined : fromHex(values), row);
  }
  const fields: Field[] = [{ name: "a", type: "string" }];
  assert.equal(encodeValues(fields, readFields('{"a":"\\ud800"}')), undefined);
});

test("states match the vectors", () => {
  for (const { cursor, indexes, state } of vectors.states) {
    const labels = indexes.map(
      (one) => [indexLabel(one.table, one.name, one.unique, one.fields as Field[]), one.built] as const,
    );
    const decoded = { cursor: fromHex(cursor), built: new Map(labels.toReversed()) };
    assert.equal(encodeState(decoded), fromHex(state));
    assert.deepEqual(decodeState(fromHex(state)), decoded);
  }
  assert.throws(() => decodeState("\0\x01items"), /truncated/);
});

const ROWS = "\xfe\x01r\0\x01\x01items\0\x01";
const entries = (index: string) => `\xfe\x01r\0\x01\0items\0\x01${index}\0\x01`;
const afterRow = (id: number) => `${ROWS}${encodePart(id)}\0`;

function plugin(indexes: Record<string, Index<"number" | "code">>) {
  const items = table(z.int(), { number: z.int(), code: z.string() }, { indexes });
  const args = { route: z.string(), count: z.int(), code: z.string() };
  return machine({ tables: { items } }).command("fill", { args, routingKey: "route" }, (ctx, { count, code }) => {
    for (let number = 0; number < count; number++) ctx.db.items.put(number, { number, code });
  });
}

function filled(indexes: Parameters<typeof plugin>[0], count: number, code = "c"): TestRange {
  const range = new TestRange(plugin(indexes));
  range.send("command", "fill", { route: "r", count, code });
  return range;
}

const stateOf = (range: TestRange) => decodeState(range.store.get(INDEX_STATE) ?? "");

/** Upgrades, and returns the cursor after each step. */
function cursors(range: TestRange, indexes: Parameters<typeof plugin>[0]): Binary[] {
  range.upgrade(plugin(indexes), UPGRADE_TIMER);
  const all = [stateOf(range).cursor];
  while (all.length < 10 && range.step()) all.push(stateOf(range).cursor);
  return all;
}

test("the first put writes the row, its entries and the state", () => {
  const indexes = { byCode: unique(["code"]), byNumber: ["number"] } as const;
  assert.deepEqual(filled(indexes, 0).pairs(), []);
  const key = "\x01\x80\0\0\0\0\0\0\0";
  const state =
    "\0\x01items\0\x01byCode\0\x01\x01code\0\xff\x01\x01\0\x01\x01" +
    "items\0\x01byNumber\0\x01\0\xffnumber\0\xff\x01\x02\0\x01\x01";
  assert.deepEqual(filled(indexes, 1).pairs(), [
    [`${entries("byCode")}\x02c\0\x01`, key],
    [entries("byNumber") + key + key, key],
    [ROWS + key, '{"number":0,"code":"c"}'],
    [INDEX_STATE, state],
  ]);
});

test("a step ends after 256 pairs, 256 writes or 64 KiB of rows", () => {
  assert.deepEqual(cursors(filled({}, 256), { a: ["number"] }), [""]);
  assert.deepEqual(cursors(filled({}, 257), { a: ["number"] }), [afterRow(255), ""]);
  assert.deepEqual(cursors(filled({}, 100), { a: ["number"], b: ["code"], c: ["code"] }), [afterRow(85), ""]);
  const code = "c".repeat(32 * 1024 - '{"number":0,"code":""}'.length);
  assert.deepEqual(cursors(filled({}, 5, code), { a: ["number"] }), [afterRow(1), afterRow(3), ""]);
});

test("a step skips built indexes, their violations, and tables that need no entries", () => {
  const kept = { a: unique(["code"]), b: ["number"] } as const;
  const range = filled({}, 600);
  cursors(range, { ...kept, c: ["number"] });
  assert.equal(range.pairs(`${entries("a")}\xff`, entries("b")).length, 599);
  const dropped = (id: number) => `${entries("c")}${encodePart(id).repeat(2)}\0`;
  assert.deepEqual(cursors(range, kept), [
    `${entries("a")}\xff\xff`,
    `${entries("b")}\xff`,
    dropped(255),
    dropped(511),
    "",
  ]);
  assert.deepEqual(range.pairs(entries("c"), ROWS), []);
});

test("a build passes store keys of the maximum length", () => {
  const keys = ["a", "b"].map((letter) => letter.repeat(4096 - ROWS.length - 3));
  const version = (indexes: Record<string, Index<"text">>) =>
    machine({ tables: { items: table(z.string(), { text: z.string() }, { indexes }) } });
  const range = new TestRange(version({}));
  const row = JSON.stringify({ text: "t".repeat(64 * 1024) });
  for (const key of keys) range.store.put(ROWS + encodePart(key), row);
  range.upgrade(version({ a: ["text"] }), UPGRADE_TIMER);
  assert.equal(stateOf(range).cursor.length, 4097);
  range.step();
  const violation = (key: string) => [`${entries("a")}\xff${encodePart(key)}`.slice(0, 4096), encodePart(key)];
  assert.deepEqual(range.pairs(entries("a"), ROWS), keys.map(violation));
  assert.equal(stateOf(range).cursor, "");
});

test("a slice of built indexes starts a build only if they differ from the target's", () => {
  const adopt = (indexes: Parameters<typeof plugin>[0]) => {
    const target = new TestRange(plugin(indexes));
    filled({ a: ["number"], b: ["code"] }, 1).moveTo(target, "");
    const { cursor, built } = stateOf(target);
    return [cursor, [...built.values()], [...target.host.timers.keys()]];
  };
  assert.deepEqual(adopt({ a: ["number"], b: ["code"] }), ["", [true, true], []]);
  assert.deepEqual(adopt({ a: ["number"], b: unique(["code"]) }), ["\xfe\x01", [true, false], [BUILD_TIMER]]);
  assert.deepEqual(adopt({}), ["\xfe\x01", [], [BUILD_TIMER]]);
});

test("the target of a slice finishes the build of its source", () => {
  const next = plugin({ a: ["number"] });
  const [source, target] = [filled({}, 300), new TestRange(next)];
  source.upgrade(next, UPGRADE_TIMER);
  source.moveTo(target, "");
  while (target.step());
  assert.equal(target.pairs(entries("a"), ROWS).length, 300);
});

test("a slice of built indexes restarts the target's build", () => {
  const next = plugin({ a: ["number"] });
  const [source, target] = [new TestRange(next), filled({}, 300)];
  source.send("command", "fill", { route: "s", count: 1, code: "c" });
  target.upgrade(next, UPGRADE_TIMER);
  assert.equal(stateOf(target).cursor, afterRow(255));
  source.moveTo(target, "");
  const { cursor, built } = stateOf(target);
  assert.deepEqual([cursor, [...built.values()]], ["\xfe\x01", [false]]);
});

test("a put checks the indexes in the order of their names", () => {
  const range = new TestRange(plugin({ b: ["code"], a_: ["code"], a: ["code"] }));
  const fill = () => range.send("command", "fill", { route: "r", count: 1, code: "c".repeat(4096) });
  assert.throws(fill, { code: "INDEX_KEY_TOO_LONG", data: { table: "items", index: "a" } });
});
