// Recognizes valid values of simple zod schemas, for a fraction of the fuel that zod needs.

import { isObject, type StandardSchema } from "./schema.ts";

/**
 * True only if validation would succeed and keep the value. False proves nothing, so zod decides and reports errors.
 * The value is read again afterwards, so a getter must return the same each time.
 */
export type Precheck = (value: unknown) => boolean;

interface Check {
  check?: string;
  format?: string;
  minimum?: number;
  maximum?: number;
  value?: unknown;
  inclusive?: boolean;
}

interface Definition extends Check {
  type: string;
  checks?: { _zod: { def: Check } }[];
  coerce?: boolean;
  catchall?: unknown;
  innerType: StandardSchema;
  shape: Record<string, StandardSchema>;
}

const { isFinite, isSafeInteger } = Number;

function stringPrecheck(checks: Check[]): Precheck | undefined {
  let [min, max] = [0, Infinity];
  for (const { check, minimum = NaN, maximum = NaN } of checks) {
    // Depending on its version, zod counts UTF-16 units or code points. These bounds hold for both.
    if (check === "min_length") min = Math.max(min, 2 * Math.ceil(minimum) - 1);
    else if (check === "max_length") max = Math.min(max, maximum);
    else return undefined;
  }
  return (value) => typeof value === "string" && value.length <= max && value.length >= min;
}

function numberPrecheck(checks: Check[]): Precheck | undefined {
  let [min, max, above, below] = [-Infinity, Infinity, -Infinity, Infinity];
  let hasType = isFinite;
  for (const { check, format, value, inclusive } of checks) {
    if (check === "number_format" && format === "safeint") hasType = isSafeInteger;
    else if (typeof value !== "number") return undefined;
    else if (check === "greater_than" && inclusive) min = Math.max(min, value);
    else if (check === "greater_than") above = Math.max(above, value);
    else if (check === "less_than" && inclusive) max = Math.min(max, value);
    else if (check === "less_than") below = Math.min(below, value);
    else return undefined;
  }
  return (value) =>
    typeof value === "number" && hasType(value) && value >= min && value <= max && value > above && value < below;
}

/** Ignores unknown fields, which the converters drop or reject. Returns undefined if a field has no precheck. */
export function objectPrecheck<S>(
  schemas: [string, S][],
  compile: (schema: S) => Precheck | undefined,
): Precheck | undefined {
  const fields: { name: string; passes: Precheck }[] = [];
  for (const [name, schema] of schemas) {
    const passes = compile(schema);
    // Continuing would take exponential time for mutually recursive types.
    if (!passes) return undefined;
    fields.push({ name, passes });
  }
  const [only] = fields;
  if (only && fields.length === 1) return (value) => isObject(value) && only.passes(value[only.name]);
  return (value) => {
    if (!isObject(value)) return false;
    for (let at = 0, field; (field = fields[at]); at++) if (!field.passes(value[field.name])) return false;
    return true;
  };
}

/** Returns undefined for another library's schema, and for any type or check that is not known to be simple. */
export function zodPrecheck(schema: StandardSchema, outer: unknown[] = []): Precheck | undefined {
  if (schema["~standard"].vendor !== "zod" || outer.includes(schema)) return undefined;
  const { def, values } = (schema as StandardSchema & { _zod: { def: Definition; values?: Set<unknown> } })._zod;
  const nested = (inner: StandardSchema) => zodPrecheck(inner, [...outer, schema]);
  // A format, such as z.int() or z.email(), is its own first check.
  const checks = [...(def.check ? [def] : []), ...(def.checks ?? []).map(({ _zod }) => _zod.def)];
  if (def.coerce || def.catchall) return undefined;
  if (def.type === "string") return stringPrecheck(checks);
  if (def.type === "number") return numberPrecheck(checks);
  if (checks.length) return undefined;
  if (def.type === "boolean") return (value) => typeof value === "boolean";
  if (def.type === "enum" && values) return (value) => values.has(value);
  if (def.type === "object") {
    // With this metadata, the converters keep the unknown fields that zod strips.
    const metadata = (schema as { meta?: () => object | undefined }).meta?.() ?? {};
    return "additionalProperties" in metadata ? undefined : objectPrecheck(Object.entries(def.shape), nested);
  }
  const inner = (def.type === "nullable" || def.type === "optional") && nested(def.innerType);
  if (!inner) return undefined;
  const absent = def.type === "nullable" ? null : undefined;
  // `exactOptional` has the same type, but rejects undefined.
  if ("issues" in schema["~standard"].validate(absent)) return inner;
  return (value) => value === absent || inner(value);
}
