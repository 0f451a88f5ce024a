import { describe, invalid } from "../errors.js";
import type { Schema, Shape } from "./types.js";

/** Returns a property unless it is inherited, because a plugin may use names such as `constructor`. */
export function own<T>(object: Record<string, T>, key: string): T | undefined {
  return Object.hasOwn(object, key) ? object[key] : undefined;
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Encodes a call. The plugin validates it, so this refuses only the values that JSON would silently lose. */
export function encodeRequest(method: string, args: unknown): string {
  try {
    return `{"method":${JSON.stringify(method)},"args":${JSON.stringify(args ?? {}, replace)}}`;
  } catch (error) {
    throw invalid(`cannot encode the arguments of ${method}: ${describe(error)}`, "pass values of the declared types");
  }
}

function replace(this: Record<string, unknown>, key: string, json: unknown): unknown {
  // `json` has been through `toJSON`, which turns an invalid date into null and a Buffer into an object.
  const value = this[key];
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Uint8Array) return btoa(Array.from(value, (byte) => String.fromCharCode(byte)).join(""));
  if ((typeof value === "number" || value instanceof Date) && !Number.isFinite(Number(value))) {
    throw new TypeError(`${key} is ${String(value)}`);
  }
  if (value instanceof Map || value instanceof Set || typeof value === "function") {
    throw new TypeError(`${key} is a ${value.constructor.name}`);
  }
  // A repeat with an idempotency key must have the same bytes, however its objects were built.
  return isObject(json) ? Object.fromEntries(Object.entries(json).sort(([a], [b]) => (a < b ? -1 : 1))) : json;
}

function text<T>(pattern: RegExp, convert: (text: string) => T) {
  return (json: unknown) => (typeof json === "string" && pattern.test(json) ? convert(json) : undefined);
}

/** Each returns `undefined` for a value of another type. */
const SCALARS: Record<string, (json: unknown) => unknown> = {
  null: (json) => (json === null ? json : undefined),
  boolean: (json) => (typeof json === "boolean" ? json : undefined),
  integer: (json) => (Number.isSafeInteger(json) ? json : undefined),
  float: (json) => (typeof json === "number" ? json : undefined),
  text: (json) => (typeof json === "string" ? json : undefined),
  int64: text(/^-?\d{1,19}$/, BigInt),
  uint64: text(/^\d{1,20}$/, BigInt),
  decimal: text(/^-?\d+(\.\d+)?$/, String),
  bytes: text(/^[A-Za-z0-9+/]*={0,2}$/, (base64) => Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0))),
  time: text(/^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/i, (time) =>
    Number.isNaN(Date.parse(time)) ? undefined : new Date(time),
  ),
};

/** Converts parsed JSON to native values, and drops unknown fields. Throws an error that names the invalid field. */
export function decode(types: Schema["types"], shape: Shape, json: unknown, path: string): unknown {
  const mismatch = (expected: string) => new TypeError(`${path}: expected ${expected}`);
  if (shape === "json") return json;
  if (typeof shape === "string") {
    const named = own(types, shape);
    const value = named ? decode(types, named, json, path) : own(SCALARS, shape)?.(json);
    if (value === undefined) throw mismatch(shape);
    return value;
  }
  if ("nullable" in shape)
    return json === null || json === undefined ? null : decode(types, shape.nullable, json, path);
  if ("union" in shape) return decodeUnion(types, shape.union, json, path);
  if ("enum" in shape) {
    if (typeof json !== "string" || !shape.enum.includes(json)) throw mismatch(`one of ${JSON.stringify(shape.enum)}`);
    return json;
  }
  if ("list" in shape) {
    if (!Array.isArray(json)) throw mismatch("an array");
    return json.map((item, at) => decode(types, shape.list, item, `${path}[${at}]`));
  }
  if ("tuple" in shape) {
    if (!Array.isArray(json) || json.length !== shape.tuple.length) throw mismatch(`${shape.tuple.length} elements`);
    return shape.tuple.map((part, at) => decode(types, part, json[at], `${path}[${at}]`));
  }
  if (!isObject(json)) throw mismatch("an object");
  const fields =
    "map" in shape
      ? Object.keys(json).map((key) => [key, shape.map] as const)
      : shape.fields.filter(([key, , optional]) => !optional || (own(json, key) ?? null) !== null);
  return Object.fromEntries(
    fields.map(([key, field]) => [key, decode(types, field, own(json, key), `${path}.${key}`)]),
  );
}

/** Picks the first of the matching alternatives that keep the most fields. */
function decodeUnion(types: Schema["types"], members: Shape[], json: unknown, path: string): unknown {
  const size = (value: unknown) => (isObject(json) && isObject(value) ? Object.keys(value).length : 0);
  let best: unknown;
  for (const member of members) {
    // Checking the tag first keeps a recursive union from taking exponential time.
    if (!hasTags(types, member, json)) continue;
    try {
      const value = decode(types, member, json, path);
      if (size(value) >= size(json)) return value;
      if (best === undefined || size(value) > size(best)) best = value;
    } catch {
      // Another alternative may match.
    }
  }
  if (best === undefined) throw new TypeError(`${path}: expected one of ${JSON.stringify(members)}`);
  return best;
}

/** Whether the required enum fields match, if `shape` is a record. */
function hasTags(types: Schema["types"], shape: Shape, json: unknown): boolean {
  const definition = (name: Shape) => (typeof name === "string" ? own(types, name) : name);
  const record = definition(shape);
  if (typeof record !== "object" || !("fields" in record) || !isObject(json)) return true;
  return record.fields.every(([key, field, optional]) => {
    const tag = optional ? undefined : definition(field);
    return typeof tag !== "object" || !("enum" in tag) || tag.enum.some((value) => value === json[key]);
  });
}
