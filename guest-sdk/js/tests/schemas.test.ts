import { toStandardJsonSchema } from "@valibot/to-json-schema";
import assert from "node:assert/strict";
import { test } from "node:test";
import * as v from "valibot";
import { z } from "zod";
import { machine, page, type Schema, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";
import { bytes } from "../quorate/zod.ts";

const invalid = (field: string) => ({ code: "INVALID_ARGUMENTS", data: { field } });

/** Returns a function that passes a value through an argument, a row and a page. */
function roundTrip(schema: Schema) {
  const rows = table(z.int(), { value: schema as z.ZodUnknown });
  const group = new Harness(
    machine({ tables: { rows } }).command("store", { args: rows.row, result: page(rows) }, (ctx, row) => {
      ctx.db.rows.put(0, row);
      return ctx.db.rows.page();
    }),
  );
  return (value: unknown) => group.call("store", { value }).rows[0]?.value.value;
}

const Tree = z.object({
  id: z.int64(),
  get children() {
    return z.array(Tree);
  },
});
const Payment = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("cash"), at: z.string() }),
  z.object({ kind: z.literal("card"), at: z.date() }),
]);

test("composite types keep their native values", () => {
  const tree = { id: 1n, children: [{ id: 2n, children: [] }] };
  const time = new Date(5);
  const cases: [Schema, ...unknown[]][] = [
    [Tree, tree],
    [z.map(z.string(), Tree), new Map([["__proto__", tree]])],
    [Payment, { kind: "card", at: time }, { kind: "cash", at: time.toISOString() }],
    [z.union([z.int64(), z.number(), z.null()]), 1n, 1, null],
    [z.union([z.strictObject({ a: z.int() }), z.object({ a: z.int(), b: z.date() })]), { a: 1, b: time }],
    [z.record(z.string(), z.uint64().max(9n).describe("Small")), { constructor: 9n }],
    [z.tuple([z.date()], bytes().describe("Data").nullable()), [time, Uint8Array.of(255), null]],
    [z.object({ a: z.date() }).and(z.object({ b: z.int64() })), { a: time, b: 1n }],
    [z.looseObject({ a: z.date() }), { a: time, other: [1] }],
    [z.iso.datetime(), time.toISOString()],
    [z.int().nullable().default(5), null],
    [z.json(), { a: [1, "b", null, {}] }],
    [z.unknown(), { a: [true] }],
    [{ nested: { at: z.date().optional() } }, { nested: {} }, { nested: { at: time } }],
  ];
  for (const [schema, ...values] of cases) {
    for (const value of values) assert.deepEqual(roundTrip(schema)(value), value);
  }
  assert.equal(roundTrip(z.int64().default(7n))(undefined), 7n);
});

test("nothing is dropped silently", () => {
  assert.throws(() => roundTrip(Payment)({ kind: "cash", at: "", tip: 1 }), invalid("value.tip"));
  assert.throws(() => roundTrip(z.unknown())({ a: new Set([1]) }), invalid("value.a"));
  assert.throws(() => roundTrip(z.record(z.string(), z.int()))({ ["__proto__"]: 1 }), invalid("value.__proto__"));
});

test("the library's checks and transforms apply to arguments", () => {
  assert.throws(() => roundTrip(z.array(z.int64().positive()))([1n, 0n]), invalid("value[1]"));
  assert.throws(() => roundTrip(z.object({ to: z.email().optional() }))({ to: "x" }), invalid("value.to"));
  assert.throws(() => roundTrip(z.tuple([z.int()], z.uint32()))([1, -1]), invalid("value[1]"));
  assert.throws(() => roundTrip(z.tuple([z.int(), z.int()]))([1]), invalid("value"));
  const args = { words: z.string().transform((text) => text.split(" ")) };
  const plugin = machine({}).query("count", { args, result: z.int() }, (_, { words }) => words.length);
  assert.equal(new Harness(plugin).call("count", { words: "a b" }), 2);
});

test("valibot works through its adapter", () => {
  const Order = v.object({ items: v.array(v.pipe(v.string(), v.minLength(2))), count: v.optional(v.number(), 1) });
  const store = roundTrip(toStandardJsonSchema(Order));
  assert.deepEqual(store({ items: ["ab"] }), { items: ["ab"], count: 1 });
  assert.throws(() => store({ items: ["ab", "c"] }), invalid("value.items[1]"));
  assert.throws(() => store({ items: [], cont: 2 }), invalid("value.cont"));
  // @ts-expect-error The schema has no JSON Schema.
  assert.throws(() => roundTrip(Order), /table `rows`: this valibot schema .* toStandardJsonSchema/);
});

test("the description shares equal definitions, and separates different ones", () => {
  const Id = z.int64().meta({ id: "Id" });
  const group = new Harness(machine({ events: { a: Id, b: z.string().meta({ id: "Id" }), c: Id } }));
  const { events, $defs } = group.send("query", '{"method":"$describe"}') as Record<string, unknown>;
  const event = (name: string) => ({ payload: { $ref: `#/$defs/${name}` } });
  assert.deepEqual(events, { a: event("Id"), b: event("Id2"), c: event("Id") });
  assert.deepEqual($defs, { Id: { type: "string", format: "int64" }, Id2: { type: "string" } });
});

test("unsupported types are definition errors", () => {
  const cases: [Schema, RegExp][] = [
    [z.set(z.string()), /z.set\(\) has no JSON form/],
    [z.instanceof(Uint8Array), /z.custom\(\) has no JSON form/],
    [z.map(z.int(), z.int()), /keys must be strings/],
    [z.string().transform(Number), /only the arguments/],
    [z.stringbool(), /only the arguments/],
    [z.string().refine(async () => await Promise.resolve(true)), /refinement must be a synchronous/],
    [{ valueOf: z.int() }, /rename this field/],
    [z.string as never, /expected a schema such as/],
  ];
  for (const [schema, message] of cases) assert.throws(() => roundTrip(schema), message);
});
