// Compiles JSON Schemas, during the build, to functions that check a value and write its JSON text in one pass.
// `JSON.stringify` and UTF-8 encoding cost several times the fuel of concatenating constant pieces.

import { type Binary, isPlainText, toUtf8 } from "./binary.ts";
import type { Converters } from "./converters.ts";
import { expected, Mismatch, within } from "./errors.ts";
import type { JsonSchema, JsonSchemas } from "./json-schema.ts";

/** Returns a value's JSON text in UTF-8. Throws a Mismatch. */
export type Write = (value: unknown) => Binary;

const { isArray } = Array;
const { isSafeInteger } = Number;

export function stringify(json: unknown): Binary {
  return toUtf8(JSON.stringify(json));
}

/** Every writer must produce the same text and the same errors as `stringify` of its encoder's result. */
export class Writers {
  readonly #compiled = new Map<JsonSchema, Write>();

  /** The encoders must be those that drop unknown fields. They handle the less common types. */
  constructor(
    private readonly schemas: JsonSchemas,
    private readonly encoders: Converters,
  ) {}

  of(schema: JsonSchema | boolean): Write {
    if (typeof schema === "boolean") return this.#general(schema);
    const json = this.schemas.resolve(schema);
    const known = this.#compiled.get(json);
    if (known) return known;
    // A recursive type finds this entry.
    this.#compiled.set(json, (value) => write(value));
    const write = this.#compile(json);
    this.#compiled.set(json, write);
    return write;
  }

  #general(json: JsonSchema | boolean): Write {
    const encode = this.encoders.of(json);
    return (value) => stringify(encode(value));
  }

  #compile(json: JsonSchema): Write {
    const [encode, general] = [this.encoders.of(json), this.#general(json)];
    const values = "const" in json ? [json.const] : json.enum;
    if (values) {
      const texts = new Map(values.map((value) => [value, stringify(value)]));
      return (value) => texts.get(value) ?? general(value);
    }
    const type = json["x-native"] ?? json.type;
    const branches = json.anyOf ?? json.oneOf ?? (isArray(type) && type.map((one) => ({ ...json, type: one })));
    if (branches) return this.#nullable(branches) ?? general;
    switch (type) {
      case "string":
        return (value) => (isPlainText(value) ? '"' + value + '"' : general(value));
      case "integer":
        return (value) => (isSafeInteger(value) ? String(value) : general(value));
      case "boolean":
      case "null":
      case "number":
        return (value) => String(encode(value));
      case "bytes":
      case "decimal":
      case "int64":
      case "time":
      case "uint64":
        return (value) => '"' + (encode(value) as string) + '"';
      case "array":
        return this.#array(json) ?? general;
      case "object":
        return json.properties && !json.additionalProperties ? this.#object(json.properties, json.required) : general;
      default:
        return general;
    }
  }

  /** Returns undefined unless the union is of one type and null. */
  #nullable(branches: JsonSchema[]): Write | undefined {
    const [present, ...others] = branches.filter(({ type }) => type !== "null");
    if (!present || others.length || branches.length === 1) return undefined;
    const write = this.of(present);
    return (value) => (value === null ? "null" : write(value));
  }

  /** Returns undefined for items that one call of `stringify` writes more cheaply, such as strings. */
  #array({ items: item, prefixItems }: JsonSchema): Write | undefined {
    if (prefixItems || typeof item !== "object") return undefined;
    const { type, properties } = this.schemas.resolve(item);
    if (!properties && type !== "integer" && type !== "number") return undefined;
    const write = this.of(item);
    return (value) => {
      if (!isArray(value)) return expected("an array");
      const items: string[] = [];
      try {
        for (let at = 0; at < value.length; at++) items[at] = write(value[at]);
      } catch (error) {
        throw within(items.length, error);
      }
      return "[" + items.join() + "]";
    };
  }

  #object(properties: Record<string, JsonSchema>, required: string[] = []): Write {
    const fields = Object.entries(properties).map(([name, json]) => ({
      name,
      first: `{${stringify(name)}:`,
      later: `,${stringify(name)}:`,
      write: this.of(json),
      nullable: this.schemas.allows(json, "null"),
      optional: !required.includes(name),
    }));
    return (value) => {
      if (typeof value !== "object" || value === null || isArray(value)) return expected("an object");
      let text = "";
      let field;
      try {
        for (let at = 0; (field = fields[at]); at++) {
          const item = (value as Record<string, unknown>)[field.name];
          const label = text ? field.later : field.first;
          if (item != null) text += label + field.write(item);
          else if (field.nullable && (item === null || !field.optional)) text += label + "null";
          else if (!field.optional) throw new Mismatch("missing required field");
        }
      } catch (error) {
        throw within(field?.name ?? "", error);
      }
      return text ? text + "}" : "{}";
    };
  }
}
