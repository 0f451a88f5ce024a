// Combines a JSON Schema and its rules into the form from which code and shapes are generated.

import type { JsonSchema, JsonSchemas } from "./json-schema.ts";
import { keepLayouts } from "./layouts.ts";
import { NO_RULES, type Rules } from "./zod-rules.ts";

export interface FormField {
  name: string;
  form: Form;
  isOptional: boolean;
}

export type Form = { json: JsonSchema; rules: Rules } & (
  | { kind: (typeof SCALARS)[number] }
  | { kind: "choice"; values: unknown[] }
  | { kind: "nullable"; present: Form }
  | { kind: "array"; items: Form }
  | { kind: "object"; fields: FormField[] }
  /** Only the general converter handles it. Schemas with bounds or defaults consist of the other kinds. */
  | { kind: "other" }
);

const SCALARS = ["boolean", "integer", "number", "string", "decimal", "int64", "uint64", "time", "bytes"] as const;

export class Forms {
  /** Types share their parts, which would otherwise be derived and compiled once for every path to them. */
  readonly #known = new Map<Rules, Map<JsonSchema, Form>>();

  constructor(private readonly schemas: JsonSchemas) {}

  of(schema: JsonSchema, rules = NO_RULES): Form {
    const json = this.schemas.resolve(schema);
    const known = this.#known.get(rules) ?? new Map<JsonSchema, Form>();
    this.#known.set(rules, known);
    let form = known.get(json);
    if (form) return form;
    // A recursive type finds this entry.
    known.set(json, { kind: "other", json, rules });
    known.set(json, (form = this.#derive(json, rules)));
    return form;
  }

  /** Tests the keywords in the same order as `Converters`. */
  #derive(json: JsonSchema, rules: Rules): Form {
    const { items, prefixItems, properties, required = [], additionalProperties } = json;
    const type = json["x-native"] ?? json.type;
    const values = "const" in json ? [json.const] : (json.enum ?? (type === "null" && [null]));
    if (values) return { json, rules, kind: "choice", values };
    const branches = json.anyOf ?? json.oneOf ?? (Array.isArray(type) && type.map((one) => ({ ...json, type: one })));
    if (branches) {
      const [present, ...others] = branches.filter(({ type }) => type !== "null");
      if (!present) return { json, rules, kind: "choice", values: [null] };
      if (others.length || branches.length === 1) return { json, rules, kind: "other" };
      return { json, rules, kind: "nullable", present: this.of(present, rules) };
    }
    if (type === "array" && typeof items === "object" && !prefixItems) {
      return { json, rules, kind: "array", items: this.of(items, rules.items) };
    }
    if (type === "object" && properties && !additionalProperties) {
      const fields = Object.entries(properties).map(([name, field]) => ({
        name,
        form: this.of(field, rules.fields?.get(name)),
        isOptional: !required.includes(name) && !rules.fields?.get(name)?.fallback,
      }));
      keepLayouts(Object.keys(properties));
      return { json, rules, kind: "object", fields };
    }
    return { json, rules, kind: SCALARS.find((kind) => kind === type) ?? "other" };
  }
}
