// Describes to the host the exact text of a table's rows, as `store-text.scan` in machine.wit specifies. A row matches
// only if it is valid, and if decoding it and writing it again would give the same text.

import type { Form, FormField } from "./forms.ts";
import type { Rules } from "./zod-rules.ts";

/** A quarter of the host's limit in bytes, which holds for any characters. */
const SHAPE_CHARACTERS_MAX = 16 * 1024;
const SHAPE_STEPS_MAX = 1024;
const SAFE_MAX = BigInt(Number.MAX_SAFE_INTEGER);
const INT64_MAX = 2n ** 63n - 1n;
const LENGTH_MAX = 2 ** 32 - 1;
/** Stands for a step that the host does not have. */
const UNSUPPORTED = "";

const floor = (bound: number | bigint) => (typeof bound === "bigint" ? bound : BigInt(Math.floor(bound)));
const ceil = (bound: number | bigint) => -floor(-bound);
const higher = (one: bigint, other: bigint) => (one > other ? one : other);
const lower = (one: bigint, other: bigint) => (one < other ? one : other);

/** Narrows the range of a type to that of its rules. It converts first, because the engine miscompares numbers with bigints. */
function range(lowest: bigint, highest: bigint, { min, max, above, below }: Rules): string | undefined {
  let [low, high] = [lowest, highest];
  if (min !== undefined) low = higher(low, ceil(min));
  if (above !== undefined) low = higher(low, floor(above) + 1n);
  if (max !== undefined) high = lower(high, floor(max));
  if (below !== undefined) high = lower(high, ceil(below) - 1n);
  return low <= high ? `${String(low)} ${String(high)}` : undefined;
}

function bounded(step: string, lowest: bigint, highest: bigint, rules: Rules): string {
  const bounds = range(lowest, highest, rules);
  return bounds ? `${step} ${bounds}` : UNSUPPORTED;
}

function choice(values: unknown[]): string[] {
  const isScalar = (value: unknown) => value === null || typeof value !== "object";
  if (!values.length || !values.every(isScalar) || values.some((value) => !String(value).isWellFormed())) {
    return [UNSUPPORTED];
  }
  const step = (value: unknown, at: number) => `${at ? `skip ${at}` : "text"} ${JSON.stringify(value)}`;
  return values.map(step).reverse();
}

/** The first required field has no comma. The fields before it end with one, and those after it start with one. */
function object(fields: FormField[]): string[] {
  const first = fields.findIndex(({ isOptional }) => !isOptional);
  const all = ["text {"];
  for (const [at, { name, form, isOptional }] of fields.entries()) {
    const label = `${at > first ? "," : ""}${JSON.stringify(name)}:`;
    const value = [...steps(form), ...(at < first ? ["text ,"] : [])];
    all.push(...(isOptional ? [`skip 1 ${label}`, `skip ${value.length} `] : [`text ${label}`]), ...value);
    // Stops early, because nested types can have exponentially many fields.
    if (first < 0 || value.includes(UNSUPPORTED) || all.length > SHAPE_STEPS_MAX) return [UNSUPPORTED];
  }
  return [...all, "text }"];
}

function steps(form: Form): string[] {
  const { rules } = form;
  if (rules.passes ?? rules.validate) return [UNSUPPORTED];
  switch (form.kind) {
    case "boolean":
      return choice([false, true]);
    case "choice":
      return choice(form.values);
    case "integer":
      return [bounded("integer", -SAFE_MAX, SAFE_MAX, rules)];
    case "int64":
    case "uint64":
      return ['text "', bounded("integer", form.kind === "int64" ? -INT64_MAX - 1n : 0n, INT64_MAX, rules), 'text "'];
    case "string":
      return [bounded("string", 0n, BigInt(LENGTH_MAX), rules)];
    case "decimal":
      return [(rules.min ?? rules.max) === undefined ? "decimal" : UNSUPPORTED];
    case "time":
      return ["time"];
    case "nullable": {
      const present = steps(form.present);
      return [`skip ${present.length} null`, ...present];
    }
    case "object":
      return object(form.fields);
    default:
      return [UNSUPPORTED];
  }
}

/** `key` has one form for each part. Returns undefined unless the host can check every part and field. */
export function rowShape(key: Form[], row: Form): string | undefined {
  const parts = key.flatMap((part, at) => [...(at ? ["text ,"] : []), ...steps(part)]);
  const [open, close] = key.length > 1 ? ["[", "]"] : ["", ""];
  const all = [`text {"key":${open}`, ...parts, `text ${close},"value":`, ...steps(row), "text }"];
  const shape = all.join("\n");
  return all.includes(UNSUPPORTED) || shape.length > SHAPE_CHARACTERS_MAX ? undefined : shape;
}
