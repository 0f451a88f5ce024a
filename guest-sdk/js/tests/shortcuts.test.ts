// The SDK saves fuel with shortcuts for common values. Each must agree with the general code that it bypasses.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine, type Schema, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";
import { fromUtf8, toBytes, toUtf8 } from "../quorate/typed/binary.ts";
import { Codecs } from "../quorate/typed/codecs.ts";
import { text } from "../quorate/typed/keys.ts";
import { parseRequest } from "../quorate/typed/requests.ts";
import { checkedText } from "../quorate/typed/scalars.ts";
import { validator } from "../quorate/typed/schema.ts";
import { stringify } from "../quorate/typed/writers.ts";
import { zodPrecheck } from "../quorate/typed/zod-prechecks.ts";
import { outcome, Samples } from "./samples.ts";

const SCHEMAS = 600;
const VALUES = 20;

test("writers produce the text and the errors of encoders", () => {
  const samples = new Samples(1);
  let written = 0;
  for (let round = 0; round < SCHEMAS; round++) {
    const { schema, sample } = samples.schema();
    const codec = new Codecs().outgoing(schema);
    for (const value of Array.from({ length: VALUES }, sample)) {
      const general = outcome(() => stringify(codec.encode(value)));
      assert.deepEqual(
        outcome(() => codec.write(value)),
        general,
      );
      if ("value" in general) written++;
    }
  }
  assert.ok(written > (SCHEMAS * VALUES) / 4, `only ${written} values were valid`);
});

test("a precheck passes only values that zod accepts and keeps", () => {
  const samples = new Samples(2);
  let passed = 0;
  for (let round = 0; round < SCHEMAS; round++) {
    const { schema, sample } = samples.schema();
    const codecs = new Codecs();
    const encode = codecs.encoders.of(codecs.schemas.of(schema, "output"));
    const encoded = (value: unknown) => outcome(() => encode(value ?? null));
    const passes = zodPrecheck(schema);
    for (const value of Array.from({ length: VALUES }, sample).filter((one) => passes?.(one))) {
      assert.deepEqual(encoded(value), encoded(schema.parse(value)));
      passed++;
    }
  }
  assert.ok(passed > (SCHEMAS * VALUES) / 10, `only ${passed} values passed`);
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
    const parse = (binary: string) => parseRequest(toBytes(`{"method":"${binary}"}${padding}`)).method;
    for (const valid of ["\x7f", "\xc2\x80"]) assert.equal(parse(valid), fromUtf8(valid));
    assert.throws(() => parse("\x80"), /expected UTF-8 JSON/);
  }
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
