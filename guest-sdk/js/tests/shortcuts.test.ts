// The SDK saves fuel with shortcuts for common values. Each must agree with the general code that it bypasses.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine, type Page, page, type Schema, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";
import { fromUtf8, textOrEmpty, toBytes, toUtf8 } from "../quorate/typed/binary.ts";
import { Codecs } from "../quorate/typed/codecs.ts";
import { text } from "../quorate/typed/keys.ts";
import { lazyPage } from "../quorate/typed/lazy-pages.ts";
import { parseRequest } from "../quorate/typed/requests.ts";
import { checkedText, type Convert } from "../quorate/typed/scalars.ts";
import { validator } from "../quorate/typed/schema.ts";
import { compileTable } from "../quorate/typed/tables.ts";
import { described, general } from "./random-rows/general.ts";
import { outcome, Samples } from "./random-rows/samples.ts";

const SCHEMAS = 800;
const VALUES = 12;

test("generated codecs give the values, the text and the errors of the general code", () => {
  const samples = new Samples(1);
  let valid = 0;
  for (let round = 0; round < SCHEMAS; round++) {
    const sampled = samples.schema();
    // A plain object of schemas has its own validation.
    const isNested = round % 2 === 0;
    const schema = isNested ? { n: z.int().min(0), a: sampled.schema } : sampled.schema;
    const [codecs, expected] = [new Codecs(), general(schema)];
    const [incoming, outgoing] = [codecs.incoming(schema), codecs.outgoing(schema)];
    const stored = described(() => codecs.stored(schema).json).startsWith("{") ? codecs.stored(schema) : undefined;
    const assertSame = <T>(input: T, fast: ((input: T) => unknown) | undefined, slow: (input: T) => unknown) => {
      if (!fast) return;
      const [found, wanted] = [described(() => fast(input)), described(() => slow(input))];
      if (found !== wanted) assert.fail(`${described(() => [input, incoming.json])} gives ${found}, not ${wanted}`);
    };
    for (let number = 0; number < VALUES; number++) {
      const value = isNested ? { n: 1, a: sampled.sample() } : sampled.sample();
      assertSame(value, outgoing.write, expected.writeResult);
      assertSame(value, stored?.write, expected.writeRow);
      const written = outcome(() => JSON.stringify(incoming.encode(value ?? null)));
      if (!("value" in written)) continue;
      valid++;
      for (const json of [written.value as string, samples.damaged(written.value as string)]) {
        const parsing = (read: Convert) => (row: string) => read(JSON.parse(row));
        assertSame(json, parsing(incoming.decode), parsing(expected.readArguments));
        assertSame(json, stored && parsing(stored.decode), parsing(expected.readRow));
      }
    }
  }
  assert.ok(valid > (SCHEMAS * VALUES) / 4, `only ${valid} values were valid`);
});

test("zod does not run for valid values with bounds, enums, optional fields and defaults", () => {
  const schema = z.object({
    amount: z.int64().min(0n),
    currency: z.string().length(3),
    name: z.string().min(4).max(4),
    kind: z.enum(["a", "b"]),
    note: z.string().max(9).nullish(),
    tags: z
      .array(z.string().min(1))
      .max(3)
      .default(() => []),
    email: z.email(),
  });
  const codecs = new Codecs();
  const [incoming, outgoing, stored] = [codecs.incoming(schema), codecs.outgoing(schema), codecs.stored(schema)];
  schema._zod.run = schema._zod.parse = () => assert.fail("zod has run");
  const row = { amount: 1n, currency: "EUR", name: "%F😀名", kind: "a", email: "a@example.com" };
  const json = '{"amount":"1","currency":"EUR","name":"%F😀名","kind":"a","tags":[],"email":"a@example.com"}';
  for (const { write } of [outgoing, stored]) assert.equal(write(row), json);
  for (const { decode } of [incoming, stored]) assert.deepEqual(decode({ ...row, amount: "1" }), { ...row, tags: [] });
  assert.throws(() => stored.write({ ...row, amount: -1n }));
});

test("an earlier zod, which may count differently, measures strings itself", () => {
  const hasShape = (version: object) => {
    const name = z.string().max(1);
    Object.assign(name._zod, { version });
    return compileTable("t", table(z.int(), { name }), new Codecs()).checked !== undefined;
  };
  assert.ok(hasShape({ major: 4, minor: 7, patch: 0 }) && !hasShape({ major: 4, minor: 5, patch: 9 }));
});

test("zod runs only for the fields of a plain object that need it", () => {
  const [count, note] = [z.int().min(0).meta({ example: 1 }), z.string().max(9).nullable()];
  const stored = new Codecs().stored({ count, note, tags: z.record(z.string(), z.int().min(0)) });
  for (const schema of [count, note]) schema._zod.run = schema._zod.parse = () => assert.fail("zod has run");
  assert.deepEqual(stored.decode({ count: 1, tags: { a: 1 } }), { count: 1, note: null, tags: { a: 1 } });
  assert.equal(stored.write({ count: 1, note: "", tags: {} }), '{"count":1,"note":"","tags":{}}');
});

test("a default that changes is computed once for each value", () => {
  let last = 0;
  const { write } = new Codecs().stored(z.object({ id: z.int().default(() => ++last), name: z.string().trim() }));
  last = 0;
  assert.equal(write({ name: " a " }), '{"id":1,"name":"a"}');
});

test("a shared part of a schema is compiled once", () => {
  let row: z.ZodType = z.object({ v: z.int().min(0) });
  for (let level = 0; level < 10; level++) row = z.object({ a: row, b: row }).meta({ id: `Level${level}` });
  const codecs = new Codecs();
  const form = codecs.validatedForm(row, codecs.stored(row).json);
  assert.ok(form?.kind === "object" && form.fields[0]?.form === form.fields[1]?.form);
  assert.equal(compileTable("t", table(z.int(), row), codecs).checked, undefined);
});

test("a page is copied as text only while its rows are unread, and only into its own schema", () => {
  const [codecs, own] = [new Codecs(), table(z.int(), { a: z.int(), secret: z.int() })];
  const { checked } = compileTable("t", own, codecs);
  assert.ok(checked);
  // The host would not accept the space, which shows here whether the text was copied.
  const rows = '[{"key":1,"value":{"a":2,"secret":3}} ]';
  const written = (change: (page: Page<unknown, unknown>) => unknown, result: Schema = page(own)) => {
    const unread = lazyPage(checked, rows, "n");
    return codecs.outgoing(result).write(change(unread) ?? unread);
  };
  const ignored = () => undefined;
  assert.equal(written(ignored), `{"rows":${rows},"next":"n"}`);
  assert.equal(
    written((unread) => ({ p: unread }), { p: page(own) }),
    `{"p":{"rows":${rows},"next":"n"}}`,
  );
  assert.equal(
    written((unread) => Object.assign(unread, { next: undefined })),
    `{"rows":${rows}}`,
  );
  assert.equal(
    written((unread) => ({ ...unread })),
    `{"rows":${rows.replace(" ", "")},"next":"n"}`,
  );
  assert.equal(
    written((unread) => void unread.rows.pop()),
    '{"rows":[],"next":"n"}',
  );
  assert.equal(
    written((unread) => Object.assign(unread, { rows: [] })),
    '{"rows":[],"next":"n"}',
  );
  assert.equal(
    written(ignored, page(table(own.key, { a: z.int() }))),
    '{"rows":[{"key":1,"value":{"a":2}}],"next":"n"}',
  );
  assert.throws(() => written((unread) => Object.assign(unread, { next: 1 })), { path: ["next"] });
  assert.equal(
    written((unread) => new Proxy(unread, { get: (_, name) => (name === "rows" ? [] : undefined) })),
    '{"rows":[]}',
  );
  assert.equal(
    written((unread) => void Object.assign(Object.create(unread), { rows: [] })),
    `{"rows":${rows},"next":"n"}`,
  );
  assert.throws(() => written((unread) => Object.assign(Object.freeze(unread), { rows: [] })), TypeError);
  assert.deepEqual(Object.assign(Object.seal(lazyPage(checked, rows, undefined)), { rows: [] }).rows, []);
  assert.equal(
    written((unread) => Object.defineProperty(unread, "next", { get: () => void unread.rows.pop() })),
    '{"rows":[]}',
  );
});

test("every field of a plain object of schemas is validated", () => {
  const short = z.string().max(1);
  const validate = (schema: Schema, value: unknown) => () => validator(schema)(value);
  assert.throws(validate({ a: z.int(), b: short }, { a: 1, b: "bb" }), { path: ["b"] });
  assert.throws(validate({ a: short, b: { c: short } }, { a: "a", b: { c: "cc" } }), { path: ["b", "c"] });
  assert.throws(validate({ a: short, b: z.email() }, { a: "a", b: "b" }), { path: ["b"] });
  assert.throws(validate({ a: short.optional() }, []), /expected an object/);
});

test("metadata does not keep the unknown fields that zod strips", () => {
  const schema = z.object({ a: z.string().max(3) }).meta({ additionalProperties: true });
  assert.equal(new Codecs().outgoing(schema).write({ a: "x", secret: 1 }), '{"a":"x"}');
});

test("plain text in keys has the general encoding", () => {
  const samples = new Samples(3);
  const characters = Array.from({ length: 0x101 }, (_, code) => `a${String.fromCharCode(code)}`);
  for (const value of [...characters, ...Array.from({ length: 2000 }, () => samples.text())]) {
    assert.deepEqual(
      outcome(() => text(value)),
      outcome(() => toUtf8(checkedText(value)).replaceAll("\0", "\0\xff") + "\0\x01"),
    );
  }
});

test("requests of any length are decoded as UTF-8", () => {
  for (const padding of ["", " ".repeat(2000)]) {
    const parse = (binary: string) => parseRequest(toBytes(`{"method":"${binary}"}${padding}`), textOrEmpty).method;
    for (const valid of ["\x7f", "\xc2\x80"]) assert.equal(parse(valid), fromUtf8(valid));
    assert.throws(() => parse("\x80"), /expected UTF-8 JSON/);
  }
});

test("integer keys have the general encoding, even if a row's getter reads the same table", () => {
  const keys = [-1, -0, 1, 2 ** 32 - 1, 2 ** 32];
  const group = new Harness(
    machine({ tables: { t: table(z.int(), { a: z.int() }) } })
      .command("fill", {}, ({ db }) => {
        for (const key of keys) {
          db.t.put(key, {
            get a() {
              return db.t.get(7)?.a ?? key;
            },
          });
        }
      })
      .query("list", { result: z.array(z.int()) }, ({ db }) => [...db.t.entries()].map(({ key }) => key)),
  );
  group.call("fill");
  assert.deepEqual(group.call("list"), [-1, 0, 1, 2 ** 32 - 1, 2 ** 32]);
});

test("a remembered key does not outlast its routing key, or a change to its tuple", () => {
  const tables = { counts: table(z.string(), z.int()), pairs: table(z.tuple([z.int()]), z.int()) };
  const group = new Harness(
    machine({ tables })
      .command("count", { args: { route: z.string() }, result: z.int(), routingKey: "route" }, ({ db }) => {
        const count = (db.counts.get("a") ?? 0) + 1;
        db.counts.put("a", count);
        return count;
      })
      .command("pair", { result: z.int() }, ({ db }) => {
        const key: [number] = [1];
        db.pairs.put(key, 0);
        key[0] = 2;
        db.pairs.put(key, 0);
        return db.pairs.page().rows.length;
      }),
  );
  assert.deepEqual(
    ["x", "y", "x"].map((route) => group.call("count", { route })),
    [1, 1, 2],
  );
  assert.equal(group.call("pair"), 2);
});
