// Compares the fast paths of tables with the general code, in the real engine and with the real host. The tables have
// random schemas, and some of their rows are damaged. tests/conformance runs it.

import * as text from "quorate:machine/store-text@0.1.0";
import * as store from "quorate:machine/store@0.1.0";
import { z } from "zod";
import { page, type Schema, table } from "../../quorate/index.ts";
import { toBytes } from "../../quorate/typed/binary.ts";
import { Codecs } from "../../quorate/typed/codecs.ts";
import type { PageOptions } from "../../quorate/typed/scans.ts";
import { compileTable, TableAccess } from "../../quorate/typed/tables.ts";
import { described, general } from "./general.ts";
// The toolchain accepts only a definition from the plugin's own copy of the SDK.
import { machine } from "./quorate/index.ts";
import { Samples } from "./samples.ts";

const TABLES = 120;
const ROUNDS = 10;

const samples = new Samples(4);
const KEYS: [Schema, () => unknown][] = [
  [z.int(), () => samples.pick([0, 1, 7, -1, 2 ** 32, 1 - 2 ** 53])],
  [z.string(), () => samples.text()],
  [z.tuple([z.enum(["a", "é"]), z.int()]), () => [samples.pick(["a", "é"]), samples.below(3)]],
];

/** Returns undefined unless the table is valid and has a shape. */
function randomTable(name: string) {
  const [[key, sampleKey], { schema, sample }] = [samples.pick(KEYS), samples.schema()];
  const [codecs, declared] = [new Codecs(), table(key, schema)];
  let compiled;
  try {
    compiled = compileTable(name, declared, codecs);
  } catch {
    return undefined;
  }
  if (!compiled.checked) return undefined;
  const { readRow, writeRow } = general(schema);
  const slow = { ...compiled, checked: undefined, row: { ...compiled.row, decode: readRow, write: writeRow } };
  const writers = [codecs.outgoing(page(declared)).write, general(page(declared)).writeResult] as const;
  return { compiled, slow, writers, sample, sampleKey };
}

const tables: NonNullable<ReturnType<typeof randomTable>>[] = [];
while (tables.length < TABLES) tables.push(...[randomTable(`t${tables.length}`) ?? []].flat());

/** The engine miscompares some of these numbers with bigints. */
const LIMITS = [-1e12, -3e9, -5, -1.5, 0, 1.5, 3e9];
const bounded = LIMITS.flatMap((limit) => [
  z.int().min(limit),
  z.int().gt(limit),
  z.int().max(limit),
  z.int().lt(limit),
]);
const boundedTables = [z.int32(), ...bounded].map((schema) => ({
  schema,
  shape: compileTable("t", table(z.int(), schema), new Codecs()).checked?.shape ?? "",
}));

/** Throws unless the host accepts exactly the integers that zod does. */
function compareBounds(): void {
  const [start, end] = [toBytes("\x01\x80" + "\0".repeat(7)), toBytes("\x02")];
  for (const value of LIMITS.flatMap((limit) => [-1, 0, 1].map((step) => Math.floor(limit) + step))) {
    text.put(start, String(value));
    for (const { schema, shape } of boundedTables) {
      const isMatch = !!text.scan(start, end, 1, false, 0, shape);
      if (isMatch !== schema.safeParse(value).success) throw new Error(`${value} is misjudged by ${shape}`);
    }
  }
}

export default machine({})
  .command("compare_bounds", {}, compareBounds)
  .command(
    "compare",
    { args: { table: z.int() }, result: z.object({ checked: z.int(), declined: z.int() }).nullable() },
    (_, args) => {
      const subject = tables[args.table];
      if (!subject) return null;
      const { compiled, slow, writers, sample, sampleKey } = subject;
      const counts = { checked: 0, declined: 0 };
      const scan: typeof text.scan = (...values) => {
        const found = text.scan(...values);
        if (found?.rows !== "[]") counts[found ? "checked" : "declined"]++;
        return found;
      };
      const host = { store, text: { ...text, scan } };
      const access = (of: typeof compiled) => new TableAccess(of, host, { route: "\0\x01", writable: true });
      const sides = [access(compiled), access(slow)] as const;

      function assertSame(what: string, run: (rows: TableAccess, side: 0 | 1) => unknown): void {
        const [fast, expected] = [described(() => run(sides[0], 0)), described(() => run(sides[1], 1))];
        if (fast !== expected)
          throw new Error(`${what} of ${JSON.stringify(compiled.row.json)}: ${fast}, not ${expected}`);
      }

      function assertSameReads(key: unknown): void {
        const options: PageOptions<unknown> = { limit: 1 + samples.below(4), reverse: samples.below(2) === 0 };
        assertSame("get", (rows) => rows.get(key));
        assertSame("entries", (rows) => [...rows.entries(options)]);
        assertSame("page", (rows) => rows.page(options));
        assertSame("text", (rows, side) => writers[side](rows.page({ ...options, after: rows.page(options).next })));
      }

      for (let round = 0; round < ROUNDS; round++) {
        const [key, row] = [sampleKey(), sample()];
        const storeKey = () => toBytes(sides[1].base() + compiled.keys.encode(key));
        assertSame("put", (rows) => (rows.put(key, row), text.get(storeKey())));
        if (described(storeKey).startsWith("{") && text.get(storeKey())) {
          const stored = text.get(storeKey()) ?? "";
          assertSameReads(key);
          text.put(storeKey(), samples.damaged(stored).toWellFormed());
          assertSameReads(key);
          text.put(storeKey(), stored);
        }
      }
      return counts;
    },
  );
