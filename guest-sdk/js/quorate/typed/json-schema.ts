// Derives the JSON Schemas from which both the description and the codecs are made.

import { BuiltIn, isOptional, isPlainObject, isStandard, type Schema, type StandardSchema } from "./schema.ts";
import { requireLosslessUnions } from "./unions.ts";
import { zodOptions } from "./zod-adapter.ts";

/** A value before or after validation. */
export type Side = "input" | "output";

/** The keywords that determine a value's structure. The schema library checks all others. */
export interface JsonSchema {
  [keyword: string]: unknown;
  $ref?: string;
  $defs?: Record<string, JsonSchema>;
  type?: string | string[];
  enum?: unknown[];
  anyOf?: JsonSchema[];
  oneOf?: JsonSchema[];
  properties?: Record<string, JsonSchema>;
  required?: string[];
  additionalProperties?: JsonSchema | boolean;
  prefixItems?: JsonSchema[];
  items?: JsonSchema | boolean;
  /** The JavaScript type, if `type` does not imply it. Descriptions omit this keyword. */
  "x-native"?: string;
}

const DEFS = "#/$defs/";

/** The JSON Schemas of one plugin, which share their `$defs`. */
export class JsonSchemas {
  readonly definitions = new Map<string, JsonSchema>();
  /** The schemas of pages, with the schemas of their keys and rows. */
  readonly pages = new Map<JsonSchema, { key: Schema; row: Schema }>();
  readonly #converting = new Set<Schema>();

  /** The schema of a whole value, in which `null` stands for `undefined`. */
  of(schema: Schema, side: Side): JsonSchema {
    return this.whole(schema, side, this.field(schema, side));
  }

  /** Like `of`, given the result of `field`. */
  whole(schema: Schema, side: Side, json: JsonSchema): JsonSchema {
    return isOptional(schema, side) && !this.allows(json, "null") ? { anyOf: [json, { type: "null" }] } : json;
  }

  /** Follows references. */
  resolve(json: JsonSchema): JsonSchema {
    if (json.$ref === undefined) return json;
    const target = this.definitions.get(json.$ref.slice(DEFS.length));
    if (!target) throw new Error(`the reference ${json.$ref} is not in the schema's $defs`);
    return this.resolve(target);
  }

  /** Whether a schema can match a value of the given JSON type. */
  allows(json: JsonSchema, type: string): boolean {
    const { anyOf, oneOf, type: types, enum: values, const: only } = this.resolve(json);
    const branches = anyOf ?? oneOf;
    if (branches) return branches.some((branch) => this.allows(branch, type));
    if (types) return [types].flat().some((one) => (one === "integer" ? "number" : one) === type);
    return (only === undefined ? values : [only])?.some((value) => jsonType(value) === type) ?? true;
  }

  /** The schema of a value that is present. */
  field(schema: Schema, side: Side): JsonSchema {
    if (schema instanceof BuiltIn) return schema.describe(this);
    if (isStandard(schema)) return this.#standard(schema, side);
    if (!isPlainObject(schema)) throw new Error("expected a schema such as z.string(), or a plain object of schemas");
    const fields = Object.entries(schema);
    return {
      type: "object",
      properties: Object.fromEntries(fields.map(([name, field]) => [name, this.field(field, side)])),
      required: fields.filter(([, field]) => !isOptional(field, side)).map(([name]) => name),
    };
  }

  #standard(schema: StandardSchema, side: Side): JsonSchema {
    const { vendor, jsonSchema } = schema["~standard"] as Partial<StandardSchema["~standard"]>;
    if (!jsonSchema) {
      throw new Error(
        `this ${String(vendor)} schema does not implement Standard JSON Schema; use zod 4.2 or newer (not zod/mini), ` +
          "or the library's adapter, such as toStandardJsonSchema of @valibot/to-json-schema",
      );
    }
    if (this.#converting.has(schema)) throw new Error("a recursive type cannot pass through z.map(); use z.record()");
    this.#converting.add(schema);
    // As text, so that references which are already final are not renamed again.
    const nested = (inner: Schema) => ({ "x-nested": JSON.stringify(this.field(inner, side)) });
    const document = generate(schema, side, nested);
    if (JSON.stringify(document).includes("anyOf")) requireLosslessUnions(inputDocument(schema));
    this.#converting.delete(schema);
    return this.#adopt({ ...document, $schema: undefined });
  }

  /** Moves a document's definitions to the shared ones. A name that has another meaning there gets a number. */
  #adopt({ $defs = {}, ...root }: JsonSchema): JsonSchema {
    const locals = Object.entries($defs).map(([name, json]) => ({
      pointer: DEFS + name.replaceAll("~", "~0").replaceAll("/", "~1"),
      stem: name.replace(/\W/g, "_"),
      json,
    }));
    const isRecursive = JSON.stringify([root, $defs]).includes('"$ref":"#"');
    if (isRecursive) locals.push({ pointer: "#", stem: "Recursive", json: root });

    const names = new Map(locals.map(({ pointer, stem }) => [pointer, stem]));
    for (let number = 2; ; number++) {
      const merged = new Map(this.definitions);
      const conflict = locals.find(({ pointer, stem, json }) => {
        const [name, renamed] = [names.get(pointer) ?? stem, rewrite(json, names)];
        if (!merged.has(name)) merged.set(name, renamed);
        return JSON.stringify(merged.get(name)) !== JSON.stringify(renamed);
      });
      if (!conflict) {
        for (const [name, json] of merged) this.definitions.set(name, json);
        return rewrite(isRecursive ? { $ref: "#" } : root, names);
      }
      names.set(conflict.pointer, `${conflict.stem}${number}`);
    }
  }
}

function generate(schema: StandardSchema, side: Side, nested: (inner: StandardSchema) => JsonSchema): JsonSchema {
  const { vendor, jsonSchema } = schema["~standard"];
  const libraryOptions = vendor === "zod" ? zodOptions(side, nested) : {};
  return { ...jsonSchema[side]({ target: "draft-2020-12", libraryOptions }) };
}

/** The library's own input schema. The values of maps are separate documents, which become definitions of this one. */
function inputDocument(schema: StandardSchema): JsonSchema {
  const $defs: Record<string, JsonSchema> = {};
  const document = generate(schema, "input", (inner) => {
    const stem = `map ${Object.keys($defs).length} `;
    const text = JSON.stringify(inputDocument(inner)).replace(
      /"\$ref":"#(\/\$defs\/)?/g,
      () => `"$ref":"${DEFS}${stem}`,
    );
    const { $defs: locals, ...root } = JSON.parse(text) as JsonSchema;
    for (const [name, json] of Object.entries({ ...locals, "": root })) $defs[stem + name] = json;
    return { $ref: DEFS + stem };
  });
  return { ...document, $defs: { ...document.$defs, ...$defs } };
}

/** Copies a schema, and points its references at `names`. */
function rewrite(json: JsonSchema, names: Map<string, string>): JsonSchema {
  return JSON.parse(JSON.stringify(json), (key, value: unknown): unknown => {
    if (key === "$ref" && typeof value === "string") return DEFS + (names.get(value) ?? value);
    // Whether a record tolerates unknown fields depends on its use, not on its type.
    if (key === "additionalProperties" && value === false) return undefined;
    return isPlainObject(value) && typeof value["x-nested"] === "string" ? JSON.parse(value["x-nested"]) : value;
  }) as JsonSchema;
}

export function jsonType(value: unknown): string {
  if (value === null) return "null";
  return Array.isArray(value) ? "array" : typeof value;
}
