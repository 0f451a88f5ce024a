// Compares tables and indexes with filtered, sorted lists, under random writes, upgrades, build steps and slices.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import {
  type IndexReader,
  machine,
  type PageOptions,
  Rejection,
  table,
  type TableWriter,
  unique,
  type UniqueIndexReader,
} from "../quorate/index.ts";
import { FIRST_UPGRADE_TIMER, UPGRADE_TIMER } from "../quorate/typed/index-builds.ts";
import { ENTRY, INDEX_STATE, ROUTES, ROW, text } from "../quorate/typed/keys.ts";
import { TestRange } from "./ranges.ts";

const SEEDS = 12;
const ACTIONS = 150;

const Row = z
  .object({ name: z.string(), size: z.int64(), paid: z.boolean(), at: z.date(), code: z.string().nullable() })
  .partial();
type Row = z.output<typeof Row>;
type Key = [string, number];
type Field = keyof Row;
type Part = NonNullable<Row[Field]> | number;
interface Entry {
  key: Key;
  value: Row;
}
interface Definition {
  fields: [Field, ...Field[]];
  isUnique?: boolean;
}
type Indexes = Record<string, Definition>;
interface Shard {
  range: TestRange;
  indexes: Indexes;
}
type Rows = TableWriter<Key, Row>;

const TOO_LONG = "x".repeat(4096);
const ROUTING_KEYS = ["a", "a\0", "b", "c"];
const KEY_PARTS: Part[][] = [
  ["", "k", "k\0"],
  [-1, 0, 1, 2 ** 40],
];
const VALUES: Record<Field, Part[]> = {
  name: ["", "a", "a\0", "ab", "\uffff", "😀"],
  size: [-(2n ** 63n), -1n, 0n, 255n, 2n ** 63n - 1n],
  paid: [false, true],
  at: [new Date(-1), new Date(0), new Date(2 ** 40)],
  code: Array.from({ length: 16 }, (_, number) => `c${number}`),
};
const DEFINITIONS: Definition[] = [
  { fields: ["name", "size"] },
  { fields: ["paid", "at", "name"] },
  { fields: ["code"] },
  { fields: ["code"], isUnique: true },
  { fields: ["size", "name"], isUnique: true },
];

function comparePart(one: Part | undefined, other: Part | undefined): number {
  if (typeof one === "string") return Buffer.compare(Buffer.from(one), Buffer.from(other as string));
  return Math.sign(Number(one) - Number(other));
}

/** Compares as many parts as `bound` has. */
const compare = (parts: Part[], bound: Part[]) =>
  bound.map((part, at) => comparePart(parts[at], part)).find(Boolean) ?? 0;

function valuesOf({ fields }: Definition, row: Row | undefined): Part[] | undefined {
  const values = fields.flatMap((field) => row?.[field] ?? []);
  return values.length === fields.length ? values : undefined;
}

/** The body of the next call. */
let body: (rows: Rows) => void;
const routed = { args: { route: z.string() }, routingKey: "route" } as const;

function plugin(indexes: Indexes) {
  const declared = Object.entries(indexes).map(
    ([name, { fields, isUnique }]) => [name, isUnique ? unique(fields) : fields] as const,
  );
  const items = table(z.tuple([z.string(), z.int()]), Row, { indexes: Object.fromEntries(declared) });
  return machine({ tables: { items, others: table(z.int(), z.int()) } })
    .command("command", routed, (ctx) => {
      ctx.db.others.put(1, 1);
      body(ctx.db.items);
    })
    .query("query", routed, (ctx) => body(ctx.db.items as Rows));
}

function attempt(action: () => void): Rejection | undefined {
  try {
    action();
    return undefined;
  } catch (error) {
    if (error instanceof Rejection) return error;
    throw error;
  }
}

/** Two ranges, of which the upper one owns the routing keys from `border`. */
class Run {
  #state: number;
  #border = "b";
  readonly #model = new Map(ROUTING_KEYS.map((route) => [route, new Map<string, Entry>()]));
  readonly #lower: Shard;
  readonly #upper: Shard;

  constructor(
    seed: number,
    readonly seen: Set<string>,
  ) {
    this.#state = seed;
    const indexes = this.#randomIndexes({});
    [this.#lower, this.#upper] = [this.#newShard(indexes), this.#newShard(indexes)];
  }

  act(): void {
    const [route, shard] = [this.#pick(ROUTING_KEYS), this.#pick([this.#lower, this.#upper])];
    const action = this.#below(100);
    if (action < 45) this.#write(route);
    else if (action < 65) for (let steps = this.#below(12); steps > 0; steps--) shard.range.step();
    else if (action < 88) this.#check(route);
    else if (action < 93) this.#upgrade(this.#pick([[shard], [this.#lower, this.#upper]]), shard.indexes);
    else if (action < 95) this.#ignoreIndexes(route);
    else this.#moveBorder(route);
  }

  /** Ends the builds, and checks that the stores have exactly one pair for each row and index that applies to it. */
  finish(): void {
    for (const { range } of [this.#lower, this.#upper]) {
      for (let steps = 0; range.step(); steps++) assert.ok(steps < 1000, "the build does not end");
    }
    for (const route of ROUTING_KEYS) {
      const { range, indexes } = this.#shard(route);
      // A former duplicate stays a violation until it is written again.
      for (const { key, value } of this.#rows(route)) this.#call("command", route, (rows) => rows.put(key, value));
      this.#check(route, true);
      const entries = Object.values(indexes).flatMap((index) =>
        this.#rows(route).filter(({ value }) => valuesOf(index, value)),
      );
      assert.equal(range.pairs(ROUTES + text(route) + ENTRY, ROUTES + text(route) + ROW).length, entries.length);
      if (!Object.keys(indexes).length) assert.equal(range.store.get(INDEX_STATE), undefined);
    }
  }

  #newShard(indexes: Indexes): Shard {
    const range = new TestRange(plugin(indexes));
    const { store } = range.host;
    const scan = store.scan.bind(store);
    // The host may return fewer pairs than requested. This stops the steps of a build everywhere.
    store.scan = (start, end, limit, reverse) => scan(start, end, Math.min(limit, 1 + this.#below(6)), reverse);
    return { range, indexes };
  }

  #randomIndexes(old: Indexes): Indexes {
    const next = ["one", "two", "three"].map(
      (name) =>
        [
          name,
          this.#pick([old[name], old[name], undefined, this.#pick(DEFINITIONS), this.#pick(DEFINITIONS)]),
        ] as const,
    );
    return Object.fromEntries(next.flatMap(([name, index]) => (index ? [[name, index]] : [])));
  }

  #upgrade(shards: readonly Shard[], old: Indexes): void {
    const indexes = this.#randomIndexes(old);
    for (const shard of shards) shard.range.upgrade(plugin((shard.indexes = indexes)), UPGRADE_TIMER);
  }

  /** Runs a plugin of an earlier SDK for a while. It leaves the entries and the state as they are. */
  #ignoreIndexes(route: string): void {
    const shard = this.#shard(route);
    const { indexes } = shard;
    shard.range.upgrade(plugin((shard.indexes = {})), undefined);
    shard.range.host.timers.clear();
    for (let writes = 0; writes < 4; writes++) this.#write(route);
    shard.range.upgrade(plugin((shard.indexes = indexes)), FIRST_UPGRADE_TIMER);
  }

  #moveBorder(border: string): void {
    const [lower, upper] = [this.#lower.range, this.#upper.range];
    if (border > this.#border) upper.moveTo(lower, "");
    lower.moveTo(upper, (this.#border = border));
  }

  #write(route: string): void {
    const key = KEY_PARTS.map((parts) => this.#pick(parts)) as Key;
    const model = this.#model.get(route) ?? assert.fail();
    const old = model.get(JSON.stringify(key))?.value;
    if (this.#below(5) === 0) {
      this.#call("command", route, (rows) => rows.delete(key));
      model.delete(JSON.stringify(key));
      return;
    }
    const fields = Object.entries(VALUES).filter(() => this.#below(old ? 2 : 8));
    const value: Row = { ...old, ...Object.fromEntries(fields.map(([field, values]) => [field, this.#pick(values)])) };
    if (this.#below(10) === 0) value.code = null;
    if (this.#below(40) === 0) value.name = TOO_LONG;
    const { range, indexes } = this.#shard(route);
    const conflict = (name: string) => {
      const index = indexes[name] ?? assert.fail();
      const [before, after] = [valuesOf(index, old), valuesOf(index, value)];
      return after && !(before && compare(before, after) === 0)
        ? this.#problem(route, index, { key, value })
        : undefined;
    };
    this.#call("command", route, (rows) => {
      const usable = Object.keys(indexes).filter((name) => !attempt(() => lookups(rows, name).page({ limit: 1 })));
      const before = range.pairs(ROUTES + text(route), `${ROUTES + text(route)}\xff`);
      const rejection = attempt(() => rows.put(key, value));
      if (rejection) {
        this.seen.add(rejection.code);
        assert.equal(rejection.code, conflict((rejection.data as { index: string }).index));
        assert.deepEqual(range.pairs(ROUTES + text(route), `${ROUTES + text(route)}\xff`), before);
      } else {
        assert.deepEqual(usable.filter(conflict), []);
        model.set(JSON.stringify(key), { key, value });
      }
    });
  }

  /** The code with which an index refuses a row. */
  #problem(route: string, index: Definition, { key, value }: Entry): string | undefined {
    const values = valuesOf(index, value);
    if (values?.includes(TOO_LONG)) return "INDEX_KEY_TOO_LONG";
    const others = this.#rows(route).filter((row) => compare(row.key, key));
    const isSame = (other: Part[] | undefined) => values && other && compare(other, values) === 0;
    return index.isUnique && others.some((row) => isSame(valuesOf(index, row.value))) ? "DUPLICATE" : undefined;
  }

  #check(route: string, isSettled = false): void {
    const { range, indexes } = this.#shard(route);
    const all = this.#rows(route);
    this.#call(this.#pick(["command", "query"]), route, (rows) => {
      this.#compare(
        rows,
        all.map((row) => ({ row, parts: row.key })),
        KEY_PARTS,
      );
      for (const [name, index] of Object.entries(indexes)) {
        const reader = lookups(rows, name);
        const listed = all.flatMap((row) => {
          const values = valuesOf(index, row.value);
          return values ? [{ row, values, parts: [...values, ...row.key] }] : [];
        });
        const invalid = all.filter((row) => this.#problem(route, index, row));
        const rejection = attempt(() =>
          this.#compare(
            reader,
            listed,
            index.fields.map((field) => VALUES[field]),
          ),
        );
        this.seen.add(rejection?.code ?? (range.host.timers.size ? "lookup during a build" : "lookup"));
        if (!rejection) {
          assert.deepEqual(invalid, []);
          if (index.isUnique) for (const { row, values } of listed) assert.deepEqual(reader.get(values), row);
        } else if (rejection.code === "INDEX_BUILDING") {
          assert.ok(range.host.timers.size);
        } else {
          const named = (isSettled ? invalid : listed.map(({ row }) => row)).map(({ key }) => JSON.stringify(key));
          assert.ok(named.includes((rejection.data as { key: string }).key));
        }
      }
    });
  }

  #compare(reader: IndexReader<Part[], Key, Row>, listed: { row: Entry; parts: Part[] }[], choices: Part[][]): void {
    const sorted = listed.toSorted((one, other) => compare(one.parts, other.parts));
    assert.deepEqual(
      [...reader.entries()],
      sorted.map(({ row }) => row),
    );
    const bound = () =>
      this.#below(4) ? undefined : choices.slice(0, this.#below(choices.length + 1)).map((parts) => this.#pick(parts));
    const [prefix, gt, gte, lt, lte, reverse] = [bound(), bound(), bound(), bound(), bound(), this.#below(2) === 0];
    const options = { prefix, gt, gte, lt, lte, reverse } as PageOptions<Part[]>;
    const accepted = [
      [prefix, 0],
      [gt, 1],
      [gte, 0, 1],
      [lt, -1],
      [lte, -1, 0],
    ] as [Part[] | undefined, ...number[]][];
    const expected = (reverse ? sorted.toReversed() : sorted)
      .filter(({ parts }) => accepted.every(([one, ...orders]) => !one || orders.includes(compare(parts, one))))
      .map(({ row }) => row);
    assert.deepEqual([...reader.entries(options)], expected);
    let after: string | undefined;
    do {
      const limit = 1 + this.#below(4);
      const { rows, next } = reader.page({ ...options, after, limit });
      assert.deepEqual(rows, expected.splice(0, limit));
      assert.equal(next !== undefined, expected.length > 0);
      after = next;
    } while (after !== undefined);
  }

  #call(kind: "command" | "query", route: string, action: typeof body): void {
    body = action;
    this.#shard(route).range.send(kind, kind, { route });
  }

  #shard(route: string): Shard {
    return route < this.#border ? this.#lower : this.#upper;
  }

  #rows(route: string): Entry[] {
    return [...(this.#model.get(route)?.values() ?? [])];
  }

  #below(count: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * count);
  }

  #pick<const T>(choices: readonly T[]): T {
    return choices[this.#below(choices.length)] as T;
  }
}

function lookups(rows: Rows, name: string): UniqueIndexReader<Part[], Key, Row> {
  return Reflect.get(rows, name) as UniqueIndexReader<Part[], Key, Row>;
}

test("every index equals a filtered, sorted scan", () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      const run = new Run(seed, seen);
      for (let action = 0; action < ACTIONS; action++) run.act();
      run.finish();
    } catch (cause) {
      throw new Error(`seed ${seed} failed`, { cause });
    }
  }
  const codes = ["DUPLICATE", "INDEX_BUILDING", "INDEX_KEY_TOO_LONG", "INDEX_VIOLATED"];
  assert.deepEqual([...seen].sort(), [...codes, "lookup", "lookup during a build"]);
});
