// Extracts the checks and defaults of simple zod schemas, which generated code applies for a fraction of zod's fuel.

import { NATIVES } from "./scalars.ts";
import type { StandardSchema } from "./schema.ts";

/** All that validation does to a value, apart from checking the structure that its JSON Schema describes. */
export interface Rules {
  /** Inclusive bounds of a number, of an array's length, or of a string's code points. */
  min?: number | bigint;
  max?: number | bigint;
  /** Exclusive bounds of a number. */
  above?: number | bigint;
  below?: number | bigint;
  /** Runs zod on a scalar with other checks, such as a pattern. True if it accepts the value, and keeps it. */
  passes?: (value: unknown) => boolean;
  /** Replaces a field, even an absent one, with its validated value. Such a field has no other rules. */
  validate?: (value: unknown) => unknown;
  /** Returns the value of an absent field. */
  fallback?: () => unknown;
  fields?: Map<string, Rules>;
  items?: Rules;
}

export const NO_RULES: Rules = {};

interface Check {
  check?: string;
  format?: string;
  minimum?: number;
  maximum?: number;
  length?: number;
  value?: unknown;
  inclusive?: boolean;
}

interface Definition extends Check {
  type: string;
  checks?: { _zod: { def: Check } }[];
  coerce?: boolean;
  catchall?: unknown;
  /** A getter, which calls the function of a default, or copies its value. */
  defaultValue: unknown;
  innerType: StandardSchema;
  element: StandardSchema;
  shape: Record<string, StandardSchema>;
}

type ZodSchema = StandardSchema & {
  _zod: { def: Definition; values?: Set<unknown>; version: { major: number; minor: number; patch: number } };
  meta?: () => object | undefined;
};

/** Metadata with these keys replaces the structure in the JSON Schema, which would then differ from zod's. */
const STRUCTURE = [
  "$ref $defs x-native x-nested type const enum anyOf oneOf allOf",
  "items prefixItems minItems properties required additionalProperties patternProperties",
].flatMap((keys) => keys.split(" "));
const FORMATS: Partial<Record<string, Rules>> = {
  safeint: {},
  int32: { min: -(2 ** 31), max: 2 ** 31 - 1 },
  uint32: { min: 0, max: 2 ** 32 - 1 },
  int64: { max: 2n ** 63n - 1n },
  uint64: { min: 0n },
};

function limitsOf({ check, format = "", minimum, maximum, length, value, inclusive }: Check): Rules | undefined {
  if (check === "number_format" || check === "bigint_format") return FORMATS[format];
  if (typeof minimum === "number" && check === "min_length") return { min: minimum };
  if (typeof maximum === "number" && check === "max_length") return { max: maximum };
  if (typeof length === "number" && check === "length_equals") return { min: length, max: length };
  if (typeof value !== "number" && typeof value !== "bigint") return undefined;
  if (check === "greater_than") return inclusive ? { min: value } : { above: value };
  if (check === "less_than") return inclusive ? { max: value } : { below: value };
  return undefined;
}

/** Declines a limit that is not of the given type, because the engine miscompares numbers with bigints. */
function bounds(checks: Check[], type: "number" | "bigint"): Rules | undefined {
  const rules: Rules = {};
  for (const limits of checks.map(limitsOf)) {
    if (!limits) return undefined;
    for (const name of ["min", "max", "above", "below"] as const) {
      const [known, limit] = [rules[name], limits[name]];
      if (limit === undefined) continue;
      if (typeof limit !== type || (type === "number" && !Number.isFinite(limit))) return undefined;
      const isLower = name === "min" || name === "above";
      if (known === undefined || (isLower ? limit > known : limit < known)) rules[name] = limit;
    }
  }
  return rules;
}

/** Returns undefined if a field has no rules. */
export function fieldRules<S>(
  schemas: Record<string, S>,
  rulesOf: (schema: S) => Rules | undefined,
): Rules | undefined {
  const fields = new Map<string, Rules>();
  for (const [name, schema] of Object.entries(schemas)) {
    const rules = rulesOf(schema);
    if (!rules) return undefined;
    fields.set(name, rules);
  }
  return { fields };
}

function keeps(schema: StandardSchema, value: unknown): boolean {
  const result = schema["~standard"].validate(value);
  return "value" in result && !result.issues && result.value === value;
}

function hasFallback(rules: Rules): boolean {
  const all = new Set([rules]);
  for (const { fallback, fields = [], items } of all) {
    if (fallback) return true;
    for (const [, field] of fields) all.add(field);
    if (items) all.add(items);
  }
  return false;
}

/** Whether a default can be computed twice, as it is if generated code declines. The time is constant within a call. */
function isRepeatable(def: Definition): boolean {
  function comparable(this: Record<string, unknown>, key: string, json: unknown): unknown {
    return this[key] instanceof Date ? "" : typeof json === "bigint" ? String(json) : json;
  }
  return JSON.stringify(def.defaultValue, comparable) === JSON.stringify(def.defaultValue, comparable);
}

function hasOwnStructure(schema: ZodSchema, type: string): boolean {
  const known: Record<string, unknown> = type === "string" ? NATIVES.decimal : type === "custom" ? NATIVES.bytes : {};
  const metadata = Object.entries(schema.meta?.() ?? {});
  return metadata.every(([key, value]) => !STRUCTURE.includes(key) || known[key] === value);
}

/** Whether this is zod 4.6.7 or later. An earlier version may measure a string in UTF-16 units. */
function countsCodePoints({ _zod: { version } }: ZodSchema): boolean {
  return (version.major - 4 || version.minor - 6 || version.patch - 7) >= 0;
}

const extracted = new WeakMap<StandardSchema, Rules | undefined>();

/** Returns undefined for another library's schema, and for any type or check that is not known to be simple. */
export function zodRules(schema: StandardSchema): Rules | undefined {
  if (!extracted.has(schema)) {
    // A recursive type finds this entry.
    extracted.set(schema, undefined);
    extracted.set(schema, extract(schema));
  }
  return extracted.get(schema);
}

function extract(schema: StandardSchema): Rules | undefined {
  if (schema["~standard"].vendor !== "zod") return undefined;
  const { def } = (schema as ZodSchema)._zod;
  if (def.coerce || def.catchall || !hasOwnStructure(schema as ZodSchema, def.type)) return undefined;
  // A format, such as z.int() or z.email(), is its own first check.
  const checks = [...(def.check ? [def] : []), ...(def.checks ?? []).map(({ _zod }) => _zod.def)];
  const isBytes = def.type === "custom" && "x-native" in ((schema as ZodSchema).meta?.() ?? {});
  if (isBytes || ["string", "number", "bigint", "date"].includes(def.type)) {
    const checksNeedZod = def.type === "date" || (def.type === "string" && !countsCodePoints(schema as ZodSchema));
    const needsZod = isBytes || (checksNeedZod && checks.length > 0);
    const rules = needsZod ? undefined : bounds(checks, def.type === "bigint" ? "bigint" : "number");
    return rules ?? { passes: (value) => keeps(schema, value) };
  }
  if (def.type === "array") {
    const [items, rules] = [zodRules(def.element), bounds(checks, "number")];
    return items && rules && { ...rules, items };
  }
  if (checks.length) return undefined;
  if (["boolean", "null"].includes(def.type)) return {};
  // The JSON Schema of an empty enum has no list of values.
  if (["enum", "literal"].includes(def.type)) return (schema as ZodSchema)._zod.values?.size ? {} : undefined;
  if (def.type === "object") return fieldRules(def.shape, zodRules);
  if (!["default", "nullable", "optional"].includes(def.type)) return undefined;
  const inner = zodRules(def.innerType);
  // zod applies no defaults within a default, and its versions differ in what a wrapper does to one.
  if (!inner || inner.fallback || (def.type === "default" && hasFallback(inner))) return undefined;
  if (def.type === "default") return isRepeatable(def) ? { ...inner, fallback: () => def.defaultValue } : undefined;
  // `exactOptional` has the same type, but rejects undefined.
  return "issues" in schema["~standard"].validate(def.type === "nullable" ? null : undefined) ? undefined : inner;
}
