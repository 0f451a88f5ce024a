// Migrations that rename a table, remove one, or change the type of its key.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine, type MigrationContext, table, unique } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";

const ROWS = 200;
const Seat = { code: z.string() };
const indexed = { indexes: { byCode: unique(["code"]) } };
const routed = { args: { show: z.string() }, routingKey: "show" } as const;
const old = table(z.int(), Seat, indexed);

function filled() {
  const tables = { seats: old, holds: old, drafts: old };
  const group = new Harness(
    machine({ tables }).command("fill", routed, ({ db }) => {
      for (const rows of Object.values(db)) for (let key = 0; key < ROWS; key++) rows.put(key, { code: `c${key}` });
    }),
  );
  for (const show of ["a", "b"]) group.call("fill", { show });
  return group;
}

const next = machine({
  stateVersion: 1,
  tables: { seats: table(z.string(), Seat, indexed), bookings: table(z.int(), Seat, indexed) },
}).query("find", { ...routed, result: z.unknown() }, ({ db }) =>
  [db.seats, db.bookings].map((rows) => [[...rows.entries()].length, rows.byCode.get("c7")?.key]),
);
const upgrade = (run: (ctx: MigrationContext<typeof next>) => void) => filled().upgrade(next.migrate({ from: 0 }, run));

test("a migration changes a key's type, renames a table and removes another", () => {
  const group = upgrade((ctx) => {
    ctx.move("seats", old, "seats", (value, key, show) => ({ key: `${show}${key}`, value }));
    ctx.move("holds", old, "bookings", (value, key) => ({ key, value }));
    ctx.clear("drafts");
  });
  group.advance(1000);
  for (const show of ["a", "b"]) {
    assert.deepEqual(group.call("find", { show }), [
      [ROWS, `${show}7`],
      [ROWS, 7],
    ]);
  }
  // Two routing keys, with a row and an index entry in each of two tables.
  assert.equal([...group.store.prefix(Uint8Array.of(0xfe, 1))].length, 8 * ROWS);
});

test("a move fails rather than overwrite a row", () => {
  const merge = () => upgrade((ctx) => ctx.move("seats", old, "seats", (value) => ({ key: "same", value })));
  assert.throws(merge, /row 1 of table seats.*already has the key "same"/);
});

test("converting a table whose key has changed names the remedy", () => {
  assert.throws(() => upgrade((ctx) => ctx.convert("seats", Seat, (row) => row)), /key of.*ctx\.move\(\)/);
});

test("a conversion that fails names its row", () => {
  const collide = machine({ stateVersion: 1, tables: { seats: old } }).migrate({ from: 0 }, (ctx) =>
    ctx.convert("seats", Seat, () => ({ code: "same" })),
  );
  assert.throws(() => filled().upgrade(collide), /row 1 under the routing key "a"/);
});
