// Declares and checks indexes, and computes their entries. docs/reference/typed.md specifies the encoding.

import { type Binary, u32 } from "./binary.ts";
import type { Codecs } from "./codecs.ts";
import { expected, within } from "./errors.ts";
import { KEY_BYTES_MAX } from "./host.ts";
import { type JsonSchema, type JsonSchemas, jsonType } from "./json-schema.ts";
import { encodeBinary, encodePart, ENTRY, ROUTES, text, VIOLATION } from "./keys.ts";
import { INTEGER } from "./scalars.ts";
import { isObject } from "./schema.ts";
import type { CompiledTable } from "./tables.ts";

export type FieldNames<N = string> = readonly [N, ...N[]];

export interface Unique<F> {
  readonly unique: F;
}

/** The fields of an index, in the order by which it sorts. */
export type Index<N = string> = FieldNames<N> | Unique<FieldNames<N>>;

/** Declares an index in which no two rows of a routing key have the same values. */
export function unique<const F extends FieldNames>(fields: F): Unique<F> {
  return { unique: fields };
}

const INDEXES_PER_TABLE_MAX = 8;
const FIELDS_PER_INDEX_MAX = 8;
/** An index is a property of `ctx.db.TABLE`, like these. */
const TABLE_METHODS = ["get", "put", "delete", "entries", "page"];

const TYPE_TAGS = { string: "\x01", integer: "\x02", boolean: "\x03" };
type FieldType = keyof typeof TYPE_TAGS;
/** By a schema's `x-native` or `type`. */
const FIELD_TYPES: Partial<Record<string, FieldType>> = {
  string: "string",
  time: "string",
  integer: "integer",
  int64: "integer",
  uint64: "integer",
  boolean: "boolean",
};

const LARGE_INTEGER_PART = "\x03";
const FALSE_PART = "\x04\0";
const TRUE_PART = "\x04\x01";
const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;
const UINT64_MAX = 2n ** 64n - 1n;
const { isSafeInteger } = Number;

function encodeInteger(json: unknown): Binary | undefined {
  if (typeof json !== "string") return isSafeInteger(json) ? encodePart(json as number) : undefined;
  // Most values need neither a regular expression nor a bigint, which cost more fuel.
  const small = Number(json);
  if (isSafeInteger(small) && String(small) === json) return encodePart(small);
  if (!INTEGER.test(json)) return undefined;
  const value = BigInt(json);
  if (value < INT64_MIN || value > UINT64_MAX) return undefined;
  if (value <= INT64_MAX) return encodePart(value);
  return LARGE_INTEGER_PART + u32(Number(value >> 32n)) + u32(Number(BigInt.asUintN(32, value)));
}

/** Each takes a field from `JSON.parse`, and returns undefined if it has another form. */
const ENCODERS: Record<FieldType, (json: unknown) => Binary | undefined> = {
  string: (json) => (typeof json === "string" && json.isWellFormed() ? encodePart(json) : undefined),
  integer: encodeInteger,
  boolean: (json) => (json === true ? TRUE_PART : json === false ? FALSE_PART : undefined),
};

export interface Field {
  name: string;
  type: FieldType;
}

/** The JSON of a stored row, or undefined if it has no fields. */
export type StoredRow = Record<string, unknown> | undefined;

export function readFields(row: string): StoredRow {
  try {
    const json: unknown = JSON.parse(row);
    return isObject(json) ? json : undefined;
  } catch {
    return undefined;
  }
}

/** Returns undefined if the row has no entry. */
export function encodeValues(fields: readonly Field[], row: StoredRow): Binary | undefined {
  if (!row) return undefined;
  let values = "";
  for (let at = 0, field; (field = fields[at]); at++) {
    const part = ENCODERS[field.type](row[field.name]);
    if (part === undefined) return undefined;
    values += part;
  }
  return values;
}

/** Identifies an index and its definition in the index state. Labels sort by table, and then by index. */
export function indexLabel(table: string, name: string, isUnique: boolean, fields: readonly Field[]): Binary {
  const definition = fields.map((field) => text(field.name) + TYPE_TAGS[field.type]).join("");
  return text(table) + text(name) + encodeBinary((isUnique ? "\x01" : "\0") + definition);
}

/** The branches of a union, or the schema itself, without `null`. */
function alternatives(schemas: JsonSchemas, schema: JsonSchema): JsonSchema[] {
  const json = schemas.resolve(schema);
  const { anyOf, oneOf, type } = json;
  const branches = anyOf ?? oneOf ?? (Array.isArray(type) ? type.map((one) => ({ ...json, type: one })) : undefined);
  if (branches) return branches.flatMap((branch) => alternatives(schemas, branch));
  return type === "null" ? [] : [json];
}

function typesOf(json: JsonSchema): string[] {
  const type = json["x-native"] ?? json.type;
  if (type) return [type].flat();
  const values = "const" in json ? [json.const] : json.enum;
  return values?.filter((value) => value !== null).map(jsonType) ?? ["any"];
}

function compileField(name: string, row: JsonSchema, { schemas, encoders }: Codecs) {
  const known = alternatives(schemas, row).flatMap(({ properties = {} }) => Object.entries(properties));
  const branches = known.flatMap(([other, json]) => (other === name ? alternatives(schemas, json) : []));
  if (!known.length) throw new Error("the rows have no fields; make them records, such as { status: z.string() }");
  if (!known.some(([other]) => other === name)) {
    const names = new Set(known.map(([other]) => other));
    throw new Error(`the row has no field \`${name}\`; use one of ${[...names].join(", ")}`);
  }
  const declared = [...new Set(branches.flatMap(typesOf))];
  const [type, ...others] = new Set(declared.map((one) => FIELD_TYPES[one]));
  if (!type || others.length) {
    throw new Error(
      `the field \`${name}\` has the type ${declared.join(" or ") || "null"}, which cannot be indexed; ` +
        "use a string, a string enum, a time, a boolean, or an integer such as z.int() or z.int64()",
    );
  }
  return { name, type, toJson: encoders.of((branches.length === 1 ? branches[0] : undefined) ?? { anyOf: branches }) };
}

/** Encodes the values of a lookup, which have the native types of the fields. */
function lookupKeys(fields: ReturnType<typeof compileField>[]) {
  return {
    encodePrefix(values: unknown): Binary {
      if (!Array.isArray(values) || values.length > fields.length) expected("an array of leading field values");
      let encoded = "";
      for (let at = 0, field; at < values.length && (field = fields[at]); at++) {
        try {
          encoded += ENCODERS[field.type](field.toJson(values[at])) ?? expected("a value other than null");
        } catch (error) {
          throw within(field.name, error);
        }
      }
      return encoded;
    },
  };
}

/** `position` counts the table's indexes from 0. Throws if the declaration has a mistake. */
export function compileIndex(table: CompiledTable, name: string, index: unknown, position: number, codecs: Codecs) {
  if (position >= INDEXES_PER_TABLE_MAX) {
    throw new Error(`a table has at most ${INDEXES_PER_TABLE_MAX} indexes; remove one`);
  }
  if (TABLE_METHODS.includes(name)) throw new Error("every table has a method with this name; rename the index");
  const isUnique = isObject(index) && Object.keys(index).join() === "unique";
  const names = isUnique ? index.unique : index;
  if (!Array.isArray(names) || !names.every((field) => typeof field === "string")) {
    throw new Error('expected field names, such as ["status", "created"] or unique(["code"])');
  }
  if (!names.length || names.length > FIELDS_PER_INDEX_MAX) {
    throw new Error(`the index has ${names.length} fields; name 1 to ${FIELDS_PER_INDEX_MAX}`);
  }
  const repeated = names.find((field, at) => names.indexOf(field) !== at);
  if (repeated !== undefined) throw new Error(`the field \`${repeated}\` is repeated; name it once`);
  const fields = names.map((field) => compileField(field, table.row.json, codecs));
  return {
    table,
    name,
    isUnique,
    fields,
    subject: `index ${name} of table ${table.name}`,
    keys: lookupKeys(fields),
    cursorParts: [...fields.map(({ type }) => type), ...(isUnique ? [] : table.keys.types)],
    /** Follows the route in the store keys of entries and violations. */
    tag: ENTRY + text(table.name) + text(name),
    label: indexLabel(table.name, name, isUnique, fields),
  };
}

export type CompiledIndex = ReturnType<typeof compileIndex>;

/** The common prefix of the store keys of an index's entries and violations. */
export function indexBase(index: CompiledIndex, route: Binary): Binary {
  return ROUTES + route + index.tag;
}

/** The store key of the entry of the row `key`, which may be too long. Returns undefined if the row has none. */
export function entryKey(index: CompiledIndex, base: Binary, key: Binary, row: StoredRow): Binary | undefined {
  const values = encodeValues(index.fields, row);
  if (values === undefined) return undefined;
  return index.isUnique ? base + values : base + values + key;
}

export function violationKey(base: Binary, key: Binary): Binary {
  return (base + VIOLATION + key).slice(0, KEY_BYTES_MAX);
}
