// Seeded random schemas, with values that fit them or nearly do.

import { z } from "zod";
import { Mismatch } from "../../quorate/typed/errors.ts";
import { bytes, decimal } from "../../quorate/zod.ts";

interface Sampled {
  schema: z.ZodType;
  sample: () => unknown;
}

const PIECES = [
  "a",
  "a",
  "Z",
  "0",
  " ",
  "%20",
  "%",
  '"',
  "\\",
  "\n",
  "\0",
  "\x7f",
  "é",
  "名",
  "😀",
  "\ud800",
  "x".repeat(39),
];
const NUMBERS = [-1, -0, 0, 0.5, 1, 2, 3, 1e21, 2 ** 53 - 1, 2 ** 53, NaN, Infinity];
const MISFITS = [undefined, null, true, "", "1", 1, 1n, [], [1], {}, new Date(NaN), new Map()];
const NAMES = ["a", "b", "2", "1", 'quote"', "é", "", "`${x}\\", "length"];
const DAMAGE = ["", "", " ", ",", '"', "0", "1", "3", "-", ".0", "null", "}", "\\u0061", "\\/", "\n", "é", '"z":1,'];

const TEXTS = [
  z.string(),
  z.string().min(1),
  z.string().min(2).max(3),
  z.string().max(3).max(1),
  z.string().length(2),
  z.string().max(3).trim(),
  z.string().default("d"),
  z.string().min(1).default(""),
  z.string().max(3).trim().default(" d "),
  z.string().regex(/^a/),
  z.string().max(2).meta({ example: "a" }),
  z.enum([]),
  z.enum(["a", "Z"]).default("Z"),
  z.coerce.string(),
  z.email(),
  z.enum(["a", "é", '"']),
];
const NUMERIC = [
  z.int(),
  z.number(),
  z.int().min(0).max(2),
  z.number().gt(0).lt(2),
  z.number().int().positive(),
  z.number().multipleOf(2),
  z.int32(),
  z.int().gt(0.5).lt(3),
  z.int().min(1).default(2),
  z.int().nullable().default(1),
  z.literal([0, 1, null]),
];
const Tree = z.object({
  get children() {
    return z.array(Tree);
  },
});
const OTHERS: [z.ZodType, ...unknown[]][] = [
  [z.boolean(), true, false],
  [z.null(), null],
  [z.int64(), -1n, 2n ** 63n],
  [z.int64().min(0n).lt(2n), -1n, 0n, 1n, 2n],
  [z.uint64(), 0n, 2n ** 64n - 1n, -1n],
  [z.date(), new Date(5), new Date(-1e15)],
  [z.date().default(() => new Date(7)), new Date("2024-02-29T23:59:59.999Z"), new Date("0001-01-30T00:00:00Z")],
  [z.date().min(new Date(5)), new Date(4), new Date(5)],
  [decimal().max(4), "1.50", "1.500"],
  [z.object({ a: z.int().default(1) }).default({} as { a: number }), {}, { a: 2 }],
  [bytes(), Uint8Array.of(0, 255)],
  [decimal(), "1.50", '1"'],
  [z.unknown(), { a: ["é"] }],
  [z.union([z.int(), z.string()]), 1, "é"],
  [z.map(z.string(), z.int()), new Map([["a", 1]])],
  [Tree, { children: [{ children: [] }] }, { children: [{}] }],
];

/** The result of a call, or the text of its Mismatch. */
export function outcome(call: () => unknown): { value: unknown } | { mismatch: string } {
  try {
    return { value: call() };
  } catch (error) {
    if (error instanceof Mismatch) return { mismatch: String(error) };
    throw error;
  }
}

export class Samples {
  constructor(private seed: number) {}

  text(): string {
    return this.#some(() => this.pick(PIECES)).join("");
  }

  /** Inserts or replaces a character, or removes a field. */
  damaged(json: string): string {
    if (!this.below(4)) return json.replace(/"\w*":[^,{[]*,|,"\w*":[^,{}[\]]*/, "");
    const at = this.below(json.length + 1);
    return json.slice(0, at) + this.pick(DAMAGE) + json.slice(at + this.below(2));
  }

  schema(depth = 2): Sampled {
    const { schema, sample } = depth && this.below(3) ? this.#composite(depth - 1) : this.#scalar();
    return { schema, sample: () => (this.below(8) ? sample() : this.pick(MISFITS)) };
  }

  #scalar(): Sampled {
    const [schema, ...values] = this.pick(OTHERS);
    return this.pick<Sampled>([
      { schema: this.pick(TEXTS), sample: () => this.text() },
      { schema: this.pick(NUMERIC), sample: () => this.pick(NUMBERS) },
      { schema, sample: () => this.pick(values) },
    ]);
  }

  #composite(depth: number): Sampled {
    if (this.below(2)) return this.#object(depth);
    const { schema, sample } = this.schema(depth);
    const orAbsent = () => this.pick([sample(), sample(), null, undefined]);
    return this.pick<Sampled>([
      { schema: schema.optional(), sample: orAbsent },
      { schema: schema.nullable(), sample: orAbsent },
      { schema: z.object({ a: schema.exactOptional() }), sample: () => ({ a: orAbsent() }) },
      { schema: z.array(schema), sample: () => this.#some(sample) },
      { schema: z.array(schema).min(1).max(2), sample: () => this.#some(sample) },
      { schema: z.tuple([schema], z.int()), sample: () => [sample(), 1] },
      { schema: z.record(z.string(), schema), sample: () => ({ [this.text()]: sample() }) },
    ]);
  }

  #object(depth: number): Sampled {
    const fields = this.#some(() => ({ name: this.pick(NAMES), ...this.schema(depth) }));
    const object = z.object(Object.fromEntries(fields.map(({ name, schema }) => [name, schema])));
    return {
      schema: this.pick([object, object, object, object.strict(), object.loose(), object.refine(() => false)]),
      sample: () => ({
        ...(this.below(4) ? {} : { unknown: 1 }),
        ...Object.fromEntries(fields.map(({ name, sample }) => [name, sample()])),
      }),
    };
  }

  #some<T>(create: () => T): T[] {
    return Array.from({ length: this.below(4) }, create);
  }

  pick<T>(choices: T[]): T {
    return choices[this.below(choices.length)] as T;
  }

  /** A linear congruential generator, whose high bits are random enough. */
  below(limit: number): number {
    this.seed = (Math.imul(this.seed, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * limit);
  }
}
