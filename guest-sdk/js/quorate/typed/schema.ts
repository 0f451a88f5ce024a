// Schemas as plugins write them, and their validation.

import { expected, Mismatch, within } from "./errors.ts";
import type { JsonSchema, JsonSchemas, Side } from "./json-schema.ts";
import type { Convert } from "./scalars.ts";
import { isStructural, zodRewrites } from "./zod-adapter.ts";
import { fieldRules, NO_RULES, type Rules, zodRules } from "./zod-rules.ts";

interface Validation {
  value?: unknown;
  issues?:
    readonly { message: string; path?: readonly (PropertyKey | { key: PropertyKey })[] | undefined }[] | undefined;
}

/** A schema of a library that implements both Standard Schema and Standard JSON Schema, such as zod. */
export interface StandardSchema<I = unknown, O = I> {
  readonly "~standard": {
    readonly vendor: string;
    readonly types?: { readonly input: I; readonly output: O } | undefined;
    readonly validate: (value: unknown) => Validation | Promise<Validation>;
    readonly jsonSchema: Record<
      Side,
      (options: { target: "draft-2020-12"; libraryOptions?: Record<string, unknown> }) => object
    >;
  };
}

/** A schema that the SDK defines. Only its JSON Schema's structure is validated. */
export class BuiltIn<T = unknown> {
  declare readonly "~standard": { types: { input: T; output: T } };

  constructor(
    readonly describe: (schemas: JsonSchemas) => JsonSchema,
    readonly optional = false,
  ) {}
}

/** A record, written as a plain object of schemas. */
export interface Fields {
  readonly [name: string]: Schema;
}

/** Describes arguments, a result, an event, a key or a row. */
export type Schema = StandardSchema | BuiltIn | Fields;

type Flat<T> = { [K in keyof T]: T[K] } & {};
type WithOptionals<T> = Flat<Partial<T> & { [K in keyof T as undefined extends T[K] ? never : K]: T[K] }>;
type Infer<S, D extends Side> = S extends { "~standard": { types?: Record<Side, unknown> | undefined } }
  ? NonNullable<S["~standard"]["types"]>[D]
  : WithOptionals<{ -readonly [K in keyof S]: Infer<S[K], D> }>;

/** The values that a schema accepts. Fields with defaults are optional. */
export type Input<S> = Infer<S, "input">;
/** The values that a schema produces. */
export type Output<S> = Infer<S, "output">;

const { isArray } = Array;

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !isArray(value);
}

export function isPlainObject(value: unknown): value is Record<string, unknown> {
  return isObject(value) && (Object.getPrototypeOf(value) ?? Object.prototype) === Object.prototype;
}

export function isStandard(schema: Schema): schema is StandardSchema {
  return "~standard" in (Object(schema) as object);
}

export const unchanged: Convert = (value) => value;

/** Returns a function that applies a schema's checks and defaults. It may leave the structure to a converter. */
export function validator(schema: Schema): Convert {
  if (schema instanceof BuiltIn || !needsValidation(schema)) return unchanged;
  return isStandard(schema) ? standardValidator(schema) : fieldsValidator(schema);
}

function needsValidation(schema: Schema): boolean {
  if (schema instanceof BuiltIn) return false;
  return isStandard(schema) ? !isStructural(schema) : Object.values(schema).some(needsValidation);
}

/** Returns undefined if only the schema's library can validate it. */
export function rulesOf(schema: Schema): Rules | undefined {
  if (schema instanceof BuiltIn || !needsValidation(schema)) return NO_RULES;
  if (isStandard(schema)) return zodRules(schema);
  // A plain object validates each field on its own, so one that needs its library does not slow the others.
  const delegated = (field: Schema) => (rewrites(field, true) ? undefined : { validate: validator(field) });
  return fieldRules(schema, (field) => rulesOf(field) ?? delegated(field));
}

/** Whether validation applies defaults or normalizes values. Only zod can be inspected; others give `otherwise`. */
export function rewrites(schema: Schema, otherwise: boolean): boolean {
  if (schema instanceof BuiltIn) return false;
  if (!isStandard(schema)) return Object.values(schema).some((field) => rewrites(field, otherwise));
  return schema["~standard"].vendor === "zod" ? zodRewrites(schema) : otherwise;
}

function standardValidator(schema: StandardSchema): Convert {
  const standard = schema["~standard"];
  return (value) => {
    const result = standard.validate(value);
    if ("then" in result) {
      void result.catch(() => undefined);
      throw new TypeError("a schema's refinement or transform is async, or threw an exception");
    }
    if (!result.issues) return result.value;
    const issue = result.issues[0];
    const path = Array.from(issue?.path ?? [], (step) => (typeof step === "object" ? step.key : step));
    throw new Mismatch(issue?.message ?? "invalid value", path);
  };
}

function fieldsValidator(schema: Fields): Convert {
  const fields = Object.entries(schema).map(([name, field]) => ({ name, validate: validator(field) }));
  return (value) => {
    if (!isObject(value)) return expected("an object");
    const record: Record<string, unknown> = {};
    for (const { name, validate } of fields) {
      try {
        const field = validate(value[name]);
        if (field !== undefined) record[name] = field;
      } catch (error) {
        throw within(name, error);
      }
    }
    return record;
  };
}

/** Whether a schema accepts or produces `undefined`, which its JSON Schema cannot express. */
export function isOptional(schema: Schema, side: Side): boolean {
  if (schema instanceof BuiltIn) return schema.optional;
  try {
    return isStandard(schema) && (standardValidator(schema)(undefined) === undefined || side === "input");
  } catch {
    return false;
  }
}
