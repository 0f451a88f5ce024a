// A schema library may change the values that it validates. That must never lose or corrupt data.

import { toStandardJsonSchema } from "@valibot/to-json-schema";
import assert from "node:assert/strict";
import { test } from "node:test";
import * as v from "valibot";
import { z } from "zod";
import { machine, type Schema, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";
import { bytes } from "../quorate/zod.ts";

/** A plugin whose command `put` writes one row. */
function writer(schema: Schema, value?: unknown, keySchema: Schema = z.int(), key: unknown = 0) {
  const rows = table(keySchema as z.ZodUnknown, { value: schema as z.ZodUnknown });
  return new Harness(machine({ tables: { rows } }).command("put", {}, (ctx) => ctx.db.rows.put(key, { value })));
}

function refusedEverywhere(schema: Schema, message: RegExp): void {
  const args = { value: schema as z.ZodUnknown };
  assert.throws(() => writer(schema), message);
  assert.throws(() => new Harness(machine({ events: { event: args } })), message);
  assert.throws(() => new Harness(machine({}).command("run", { args }, () => undefined)), message);
}

test("a default that calls would share is a definition error", () => {
  const Tags = z.object({ tags: z.array(z.string()) });
  const constant = { tags: [] };
  const shared = [
    Tags.default({ tags: [] }),
    Tags.default(() => constant),
    Tags.catch({ tags: [] }),
    z.date().default(new Date(0)),
    z.date().prefault(new Date(0)),
    z.array(bytes().default(new Uint8Array(1))),
    z.map(z.string(), Tags).default(new Map([["a", constant]])),
  ];
  for (const schema of shared) refusedEverywhere(schema, /calls would share/);
  const fresh = [Tags.default(() => ({ tags: [] })), Tags.prefault({ tags: [] }), z.array(Tags).default([])];
  for (const schema of fresh) assert.doesNotThrow(() => writer(schema).call("put"));
});

test("a row's field with a native default is optional, and no wrong default is described", () => {
  const fields = z.object({
    count: z.bigint().default(0n),
    time: z.date().default(() => new Date()),
    map: z.map(z.string(), z.int()).default(new Map()),
    nested: z.array(bytes()).default(() => [Uint8Array.of(1)]),
  });
  const group = new Harness(machine({ tables: { rows: table(z.int(), fields) } }));
  const description = JSON.stringify(group.send("query", '{"method":"$describe"}'));
  assert.doesNotMatch(description, /"required"/);
  assert.doesNotMatch(description, /"default"/);
});

test("put refuses a row that could not be read back", () => {
  const Name = z.string().min(1);
  const cases: [Schema, unknown][] = [
    [Name.default(""), undefined],
    [Name.trim(), " "],
    [
      z.map(
        z.string(),
        z.lazy(() => z.object({ to: z.email().default("") })),
      ),
      new Map([["a", {}]]),
    ],
  ];
  for (const [schema, value] of cases) {
    assert.throws(() => writer(schema, value).call("put"), /row 0 of table rows: value.* after the schema applied/);
  }
});

test("put validates an ordinary row only once", () => {
  let validations = 0;
  writer(
    z.string().refine(() => ++validations),
    "a",
  ).call("put");
  assert.equal(validations, 1);
});

test("a union that would drop fields is a definition error", () => {
  const Narrow = z.object({ a: z.int() }).meta({ id: "Narrow" });
  const Wide = z.object({ a: z.int(), b: z.int() });
  const lossy = [
    z.union([Narrow, Wide]),
    z.union([Narrow.extend({ c: z.int().default(0) }).nullable(), z.string(), Wide]),
    z.union([z.object({ in: z.array(Narrow) }), z.object({ in: z.tuple([Wide]) })]),
    z.union([Narrow, z.record(z.string(), z.int())]),
    z.union([z.map(z.string(), Narrow), z.map(z.string(), Wide)]),
    z.map(z.string(), z.union([Narrow, Wide])),
    toStandardJsonSchema(v.union([v.object({}), v.object({ b: v.number() })])),
  ];
  for (const schema of lossy) refusedEverywhere(schema, /would drop fields/);
  const safe = [
    z.union([Wide, Narrow]),
    z.union([Narrow.strict(), Wide]),
    z.union([Narrow.loose(), Wide]),
    z.union([z.object({ a: z.string() }), Wide]),
    z.union([z.object({ a: z.literal([2, 3]) }), Wide.extend({ a: z.literal(1) })]),
  ];
  for (const result of safe) {
    const plugin = machine({}).query("get", { result: result as z.ZodType }, () => ({ a: 1, b: 2 }));
    assert.deepEqual(new Harness(plugin).call("get"), { a: 1, b: 2 });
  }
});

test("a key's schema cannot change the key", () => {
  for (const key of [z.string().trim().min(1), z.tuple([z.int(), z.string().toLowerCase()]), z.int().catch(0)]) {
    assert.throws(() => writer(z.int(), 1, key), /table `rows`: a key's schema cannot change/);
  }
  const put = (url: string) => writer(z.int(), 1, z.tuple([z.url()]), [url]).call("put");
  put("http://localhost/");
  assert.throws(() => put(" http://localhost/"), /key for table rows: a key's schema cannot change/);
});
