// Compiles JSON Schemas, during the build, to functions that convert values to or from their JSON form.

import { expected, Mismatch, within } from "./errors.ts";
import { type JsonSchema, type JsonSchemas, jsonType } from "./json-schema.ts";
import { checkedText, type Convert, SCALARS } from "./scalars.ts";
import { isObject, isPlainObject } from "./schema.ts";

const JSON_TYPES = ["null", "boolean", "number", "string", "array", "object"];
const ANY: JsonSchema = { type: JSON_TYPES };

const unexpected: Convert = () => expected("no value");

export class Converters {
  readonly #compiled = new Map<JsonSchema, Convert>();

  /** With `strict`, these converters drop unknown fields, and use it to choose in unions. Otherwise they reject them. */
  constructor(
    readonly schemas: JsonSchemas,
    private readonly direction: "encode" | "decode",
    private readonly strict?: Converters,
  ) {}

  of(schema: JsonSchema | boolean = true): Convert {
    if (schema === false) return unexpected;
    const json = schema === true ? ANY : this.schemas.resolve(schema);
    const known = this.#compiled.get(json);
    if (known) return known;
    // A recursive type finds this entry.
    this.#compiled.set(json, (value) => convert(value));
    const convert = this.#compile(json);
    this.#compiled.set(json, convert);
    return convert;
  }

  #compile(json: JsonSchema): Convert {
    const type = json["x-native"] ?? json.type;
    const branches = json.anyOf ?? json.oneOf;
    const values = "const" in json ? [json.const] : json.enum;
    if (values) {
      const choices = values.map((value) => JSON.stringify(value)).join(" or ");
      return (value) => (values.includes(value) ? value : expected(choices));
    }
    if (branches) return this.#union(branches);
    if (Array.isArray(type)) return this.#union(type.map((one) => ({ ...json, type: one })));
    if (type === "array") return this.#array(json);
    if (type === "map") return this.#map(json);
    if (type === "any-keys") return this.#anyKeys(json);
    if (json.patternProperties) throw new Error("a loose record is not supported; use an ordinary record");
    if (type === "object") return this.#object(json);
    if (!type && json.allOf) throw new Error("this intersection is not supported; merge its fields into one object");
    return SCALARS[type ?? ""]?.[this.direction] ?? this.of(ANY);
  }

  #array(json: JsonSchema): Convert {
    const leading = (json.prefixItems ?? []).map((item) => this.of(item));
    const rest = this.of(json.items);
    const itemsMin = json.prefixItems ? Number(json.minItems ?? 0) : 0;
    return (value) => {
      if (!Array.isArray(value)) return expected("an array");
      if (value.length < itemsMin) return expected(`${itemsMin} items`);
      const items: unknown[] = [];
      try {
        for (let at = 0; at < value.length; at++) {
          items[at] = ((at < leading.length ? leading[at] : undefined) ?? rest)(value[at]);
        }
      } catch (error) {
        throw within(items.length, error);
      }
      return items;
    };
  }

  #map(json: JsonSchema): Convert {
    const convert = this.of(json.additionalProperties);
    const entry = ([key, value]: [string, unknown]) => {
      try {
        return [checkedText(key), convert(value)] as const;
      } catch (error) {
        throw within(key, error);
      }
    };
    return this.direction === "encode"
      ? (value) => (value instanceof Map ? Object.fromEntries(Array.from(value, entry)) : expected("a Map"))
      : (value) => (isObject(value) ? new Map(Object.entries(value).map(entry)) : expected("an object"));
  }

  /** An object of a stub, whose keys can be `constructor` or `__proto__`. A prefix makes them ordinary while converting. */
  #anyKeys(json: JsonSchema): Convert {
    const renamed = <T>(object: Record<string, T>, rename: (key: string) => string) =>
      Object.fromEntries(Object.entries(object).map(([key, value]) => [rename(key), value]));
    const [prefixed, original] = [(key: string) => "." + key, (key: string) => key.slice(1)];
    const { properties, required = [] } = json;
    const fields = properties && { properties: renamed(properties, prefixed), required: required.map(prefixed) };
    const convert = this.#object(fields ?? json);
    return (value) => {
      if (!isPlainObject(value)) return expected("an object");
      try {
        return renamed(convert(renamed(value, prefixed)) as typeof value, original);
      } catch (error) {
        if (error instanceof Mismatch) error.path[0] = original(String(error.path[0]));
        throw error;
      }
    };
  }

  #object({ properties, required = [], additionalProperties }: JsonSchema): Convert {
    const fields = Object.entries(properties ?? {}).map(([name, json]) => {
      if (name in Object.prototype) throw new Error(`every object inherits \`${name}\`; rename this field`);
      const nullable = this.schemas.allows(json, "null");
      return { name, convert: this.of(json), nullable, optional: !required.includes(name) };
    });
    // A property lookup costs less than `Set.has`.
    const known = Object.create(null) as Record<string, boolean>;
    for (const { name } of fields) known[name] = true;
    const others = additionalProperties || !properties ? this.of(additionalProperties) : undefined;
    const dropsOthers = !others && this.strict !== undefined;
    // A Date or Set would pass for an empty map.
    const accepts = others ? isPlainObject : isObject;

    return (value) => {
      if (!accepts(value)) return expected("an object");
      const record: Record<string, unknown> = {};
      let key = "";
      try {
        // Unknown fields come first, so that a misspelled field is not reported as missing.
        if (!dropsOthers) {
          for (key in value) {
            if (known[key] || value[key] === undefined) continue;
            if (!others) throw new Mismatch("unknown field");
            // Schema libraries would silently drop it.
            if (key === "__proto__") throw new Mismatch("this key is reserved");
            record[checkedText(key)] = others(value[key]);
          }
        }
        for (let at = 0, field; (field = fields[at]); at++) {
          key = field.name;
          const item = value[key];
          if (item != null) record[key] = field.convert(item);
          else if (field.nullable && (item === null || !field.optional)) record[key] = null;
          else if (!field.optional) throw new Mismatch("missing required field");
        }
      } catch (error) {
        throw within(key, error);
      }
      return record;
    };
  }

  #union(schemas: JsonSchema[]): Convert {
    const present = schemas.filter(({ type }) => type !== "null");
    if (present.length === 1 && schemas.length > 1) {
      const convert = this.of(present[0]);
      return (value) => (value === null ? null : convert(value));
    }
    const branches = schemas.map((json) => ({
      matches: this.#matcher(json),
      convert: this.of(json),
      exact: (this.strict ?? this).of(json),
    }));
    return (value) => {
      const matching = branches.filter(({ matches }) => matches(value));
      if (matching.length === 1) return matching[0]?.convert(value);
      const candidates = matching.length ? matching : branches;
      // A branch that knows all fields wins over one that would drop some.
      const attempts = new Set([...candidates.map(({ exact }) => exact), ...candidates.map(({ convert }) => convert)]);
      const failures: string[] = [];
      for (const attempt of attempts) {
        try {
          return attempt(value);
        } catch (error) {
          if (!(error instanceof Mismatch)) throw error;
          failures.push(String(error));
        }
      }
      return expected(`one of the union's types (${[...new Set(failures)].join("; ")})`);
    };
  }

  /** Returns a cheap test of a value's type and discriminating fields. */
  #matcher(json: JsonSchema): (value: unknown) => boolean {
    const types = JSON_TYPES.filter((type) => this.schemas.allows(json, type));
    const { properties = {}, required = [] } = this.schemas.resolve(json);
    const tags = Object.entries(properties).filter(([name, field]) => "const" in field && required.includes(name));
    return (value) => {
      const isNative = typeof value === "bigint" || value instanceof Date || value instanceof Uint8Array;
      if (!types.includes(isNative ? "string" : jsonType(value))) return false;
      return tags.every(([name, field]) => !isObject(value) || value[name] === field.const);
    };
  }
}
