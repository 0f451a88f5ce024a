// The schemas of generated stubs, which need no schema library. Generated clients use the same notation.

import type { JsonSchema } from "./json-schema.ts";
import { NATIVES } from "./scalars.ts";
import { BuiltIn } from "./schema.ts";

type Field = [name: string, shape: Shape, presence?: "optional" | "nullish"];

/** A string is the name of a scalar, a record or an enum. */
type Shape =
  | string
  | { enum: string[] }
  | { fields: Field[] }
  | { list: Shape }
  | { map: Shape }
  | { nullable: Shape }
  | { tuple: Shape[] }
  | { union: Shape[] };

const PLAIN = {
  json: {},
  null: { type: "null" },
  boolean: { type: "boolean" },
  integer: { type: "integer" },
  float: { type: "number" },
  text: { type: "string" },
};

/** For generated code. Returns a function that creates the schema of a shape, which may refer to the named `types`. */
export function shapes(types: Record<string, Shape>): <T>(shape: Shape) => BuiltIn<T> {
  const named = new Map<string, JsonSchema>(Object.entries({ ...PLAIN, ...NATIVES }));

  function lookUp(name: string): JsonSchema {
    const [known, shape, json] = [named.get(name), types[name], {}];
    if (known) return known;
    if (!shape) throw new Error(`the stub has no type ${name}; generate it again`);
    // A recursive type finds this entry.
    named.set(name, json);
    return Object.assign(json, convert(shape));
  }

  function record(fields: Field[]): JsonSchema {
    const property = ([name, shape, presence]: Field) =>
      [name, convert(presence === "nullish" ? { nullable: shape } : shape)] as const;
    return {
      type: "object",
      properties: Object.fromEntries(fields.map(property)),
      required: fields.filter(([, , presence]) => !presence).map(([name]) => name),
      ...(fields.some(([name]) => name in Object.prototype) && { "x-native": "any-keys" }),
    };
  }

  function convert(shape: Shape): JsonSchema {
    if (typeof shape === "string") return lookUp(shape);
    if ("fields" in shape) return record(shape.fields);
    // A union selects its branch by the fields with `const`.
    if ("enum" in shape) return { type: "string", ...(shape.enum.length === 1 ? { const: shape.enum[0] } : shape) };
    if ("list" in shape) return { type: "array", items: convert(shape.list) };
    if ("map" in shape) return { type: "object", additionalProperties: convert(shape.map), "x-native": "any-keys" };
    if ("nullable" in shape) return { anyOf: [convert(shape.nullable), PLAIN.null] };
    if ("union" in shape) return { anyOf: shape.union.map(convert) };
    return { type: "array", prefixItems: shape.tuple.map(convert), items: false, minItems: shape.tuple.length };
  }

  return (shape) => new BuiltIn(() => convert(shape));
}
