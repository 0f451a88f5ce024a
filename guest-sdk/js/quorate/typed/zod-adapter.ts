// Gives JSON Schemas to zod's bigint, Date and Map, through zod's interface for library authors.

import { requireSynchronous } from "./errors.ts";
import type { JsonSchema, Side } from "./json-schema.ts";
import { NATIVES } from "./scalars.ts";
import type { StandardSchema } from "./schema.ts";

interface ZodSchema extends StandardSchema {
  safeParse(value: unknown): { data?: unknown };
  _zod: {
    /** The target of a lazy schema. */
    innerType?: ZodSchema;
    def: {
      type: string;
      format?: string;
      transform?: unknown;
      values?: unknown[];
      checks?: { _zod: { def: { check: string; fn?: unknown } } }[];
      catchall?: unknown;
      coerce?: boolean;
      shape?: Record<string, ZodSchema>;
      keyType: ZodSchema;
      valueType: ZodSchema;
    };
  };
}

const UNSUPPORTED = ["custom", "file", "function", "nan", "promise", "set", "symbol", "undefined", "void"];

const STRUCTURAL_TYPES = "array bigint boolean date enum literal nullable number object optional string tuple".split(
  " ",
);
const STRUCTURAL_FORMATS = [undefined, "safeint", "int64", "uint64"];

/** Whether the SDK's converters already enforce all of a schema. It then has no checks, defaults or recursion. */
export function isStructural(schema: StandardSchema, outer: unknown[] = []): boolean {
  if (schema["~standard"].vendor !== "zod" || outer.includes(schema)) return false;
  const { def } = (schema as ZodSchema)._zod;
  if (!STRUCTURAL_TYPES.includes(def.type) || !STRUCTURAL_FORMATS.includes(def.format)) return false;
  if (def.checks?.length || def.catchall || def.coerce) return false;
  return children(schema as ZodSchema).every((child) => isStructural(child, [...outer, schema]));
}

function children({ _zod: { def, innerType } }: ZodSchema): ZodSchema[] {
  const parts: unknown[] = [innerType, Object.values(def.shape ?? {}), ...Object.values(def)].flat();
  return parts.filter((part): part is ZodSchema => "~standard" in (Object(part) as object));
}

const DEFAULT_TYPES = ["default", "prefault", "catch"];

/** Whether a zod schema has a default, or a normalization such as `.trim()`, at any depth. */
export function zodRewrites(schema: StandardSchema): boolean {
  const all = new Set([schema as ZodSchema]);
  for (const one of all) {
    const { type, checks = [] } = one._zod.def;
    if (DEFAULT_TYPES.includes(type) || type === "transform") return true;
    if (checks.some(({ _zod }) => _zod.def.check === "overwrite")) return true;
    for (const child of children(one)) all.add(child);
  }
  return false;
}

/** A value and everything in it. */
function contents(value: unknown): unknown[] {
  const all = new Set([value]);
  for (const one of all) {
    if (!(one instanceof Object)) continue;
    for (const part of one instanceof Map ? one.values() : Object.values(one)) all.add(part);
  }
  return [...all];
}

const isNative = (value: unknown) =>
  typeof value === "bigint" || value instanceof Date || value instanceof Map || value instanceof Uint8Array;

function checkDefault(schema: ZodSchema, json: JsonSchema): void {
  const sample = () => contents(schema.safeParse(undefined).data);
  const [first, second] = [sample(), sample()];
  // zod copies a default shallowly at best, so a change to it would outlive the call.
  if (first.some((part) => part instanceof Object && second.includes(part))) {
    throw new Error(
      "calls would share a mutable object in a default or catch value; " +
        "create it in a function, as in .default(() => ({ tags: [] }))",
    );
  }
  // zod's rendering of such a default is not its JSON form, or is the time of the build.
  if (first.some(isNative)) delete json.default;
}

/** zod compiles and caches on first use. Doing that during the build saves every fresh instance the fuel. */
function warm(schema: ZodSchema): void {
  try {
    schema.safeParse({});
  } catch {
    // The plugin's own callbacks need not accept the sample.
  }
}

/** The options of zod's JSON Schema conversion. `nested` converts a schema that zod does not visit. */
export function zodOptions(side: Side, nested: (schema: StandardSchema) => JsonSchema): Record<string, unknown> {
  function native({ _zod: { def } }: ZodSchema, json: JsonSchema): JsonSchema | undefined {
    if (def.type === "date") return NATIVES.time;
    if (def.type === "bigint") return def.format === "uint64" ? NATIVES.uint64 : NATIVES.int64;
    if (def.type === "map") {
      if (!["string", "enum"].includes(def.keyType._zod.def.type)) throw new Error("a map's keys must be strings");
      return { type: "object", additionalProperties: nested(def.valueType), "x-native": "map" };
    }
    if (side === "output" && (def.type === "transform" || def.transform)) {
      throw new Error("only the arguments of commands and queries can have transforms or codecs");
    }
    if (def.values?.some((value) => typeof value === "bigint")) throw new Error("a bigint literal has no JSON form");
    if (UNSUPPORTED.includes(def.type) && !json["x-native"] && !json.$ref) {
      throw new Error(`z.${def.type}() has no JSON form; use another type`);
    }
    return undefined;
  }

  return {
    unrepresentable: "any",
    override({ zodSchema, jsonSchema }: { zodSchema: ZodSchema; jsonSchema: JsonSchema }) {
      Object.assign(jsonSchema, native(zodSchema, jsonSchema));
      for (const { _zod } of zodSchema._zod.def.checks ?? []) {
        if (_zod.def.fn) requireSynchronous(_zod.def.fn, "a refinement");
      }
      if (DEFAULT_TYPES.includes(zodSchema._zod.def.type)) checkDefault(zodSchema, jsonSchema);
      warm(zodSchema);
    },
  };
}
