// The JSON forms of scalar values.

import { fromBytes, parseBase64, toBytes } from "./binary.ts";
import { expected } from "./errors.ts";

/** Converts a value to or from its JSON form. Throws a Mismatch. */
export type Convert = (value: unknown) => unknown;

/** The JSON Schemas of the values that are strings in JSON. `x-native` selects an entry of `SCALARS`. */
export const NATIVES = {
  int64: { type: "string", format: "int64", "x-native": "int64" },
  uint64: { type: "string", format: "uint64", "x-native": "uint64" },
  decimal: { type: "string", format: "decimal", "x-native": "decimal" },
  time: { type: "string", format: "date-time", "x-native": "time" },
  bytes: { type: "string", contentEncoding: "base64", "x-native": "bytes" },
};

/** The form of a 64-bit integer, whose range needs a separate check. */
export const INTEGER = /^(?:0|-?[1-9]\d{0,19})$/;
const DECIMAL = /^-?(?:0|[1-9]\d*)(?:\.\d+)?$/;
const DECIMAL_CHARACTERS_MAX = 100;
const TIME = /^(\d{4}-\d\d-(\d\d)T\d\d:\d\d:[0-5]\d)(?:\.(\d+))?(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$/;
const WRITTEN_TIME_CHARACTERS = "2026-01-02T03:04:05.000Z".length;
const TIME_MS_MIN = Date.parse("0001-01-01T00:00:00.000Z");
export const TIME_MS_MAX = Date.parse("9999-12-31T23:59:59.999Z");

const { isSafeInteger } = Number;

const symmetric = (convert: Convert) => ({ encode: convert, decode: convert });

function integer64(min: bigint, max: bigint) {
  const range = `from ${String(min)} to ${String(max)}`;
  const fits = (value: unknown): value is bigint => typeof value === "bigint" && value >= min && value <= max;
  return {
    encode: (value: unknown) => (fits(value) ? String(value) : expected(`a bigint ${range}`)),
    decode(json: unknown) {
      const isInteger = typeof json === "string" ? INTEGER.test(json) : isSafeInteger(json);
      const value = isInteger && BigInt(json as string | number);
      return fits(value) ? value : expected(`a string with an integer ${range}`);
    },
  };
}

function checkedTime(time: unknown): Date {
  if (!(time instanceof Date)) return expected("a Date");
  const ms = time.getTime();
  return ms >= TIME_MS_MIN && ms <= TIME_MS_MAX ? time : expected("a time in the years 0001 to 9999");
}

function decodeTime(json: unknown): Date {
  if (typeof json === "string" && json.length === WRITTEN_TIME_CHARACTERS) {
    const time = new Date(json);
    if (time.getTime() >= TIME_MS_MIN && time.toISOString() === json) return time;
  }
  const match = typeof json === "string" ? TIME.exec(json.toUpperCase()) : null;
  const [, local = "", day, fraction = "", offset = ""] = match ?? [];
  // Date rolls February 30 and 24:00 over to another day.
  if (new Date(`${local}Z`).getUTCDate() !== Number(day)) expected('a time such as "2026-01-02T03:04:05Z"');
  return checkedTime(new Date(`${local}.${(fraction + "000").slice(0, 3)}${offset}`));
}

export function checkedText(value: unknown): string {
  if (typeof value !== "string") return expected("a string");
  return value.isWellFormed() ? value : expected("a string without unpaired surrogates");
}

/** By a schema's `x-native` or `type`. */
export const SCALARS: Partial<Record<string, { encode: Convert; decode: Convert }>> = {
  null: symmetric((value) => (value === null ? value : expected("null"))),
  string: symmetric(checkedText),
  boolean: symmetric((value) => (typeof value === "boolean" ? value : expected("true or false"))),
  integer: symmetric((value) => (isSafeInteger(value) ? value : expected("an integer within ±(2^53 - 1)"))),
  number: symmetric((value) => (Number.isFinite(value) ? value : expected("a finite number"))),
  int64: integer64(-(2n ** 63n), 2n ** 63n - 1n),
  uint64: integer64(0n, 2n ** 64n - 1n),
  decimal: symmetric((value) =>
    typeof value === "string" && value.length <= DECIMAL_CHARACTERS_MAX && DECIMAL.test(value)
      ? value
      : expected(`a decimal string such as "19.90", of at most ${DECIMAL_CHARACTERS_MAX} characters`),
  ),
  time: { encode: (value) => checkedTime(value).toISOString(), decode: decodeTime },
  bytes: {
    encode: (value) => (value instanceof Uint8Array ? btoa(fromBytes(value)) : expected("a Uint8Array")),
    decode: (json) => toBytes(parseBase64(json) ?? expected("standard base64 with padding")),
  },
};
