// Schema libraries use the first branch of a union that accepts a value, and drop the fields that it does not know.

import type { JsonSchema } from "./json-schema.ts";
import { isObject } from "./schema.ts";

/** What one schema may do to the values of another. Checks such as lengths and patterns are assumed to pass. */
type Outcome = "rejects" | "keeps" | "drops";
type Part = JsonSchema | boolean | undefined;

const valuesOf = (json: JsonSchema) => ("const" in json ? [json.const] : json.enum);
const typesOf = ({ type }: JsonSchema) => type && [type].flat().map((one) => (one === "integer" ? "number" : one));
const disjoint = (a?: unknown[] | "", b?: unknown[] | "") => a && b && !a.some((one) => b.includes(one));
const first = (outcomes: Outcome[], ...order: Outcome[]) => order.find((one) => outcomes.includes(one));

/** Throws if a union could lose data. Takes a library's own input schema, which still tells strict objects apart. */
export function requireLosslessUnions(document: JsonSchema): void {
  const comparing: [JsonSchema, JsonSchema][] = [];

  function resolve(json: JsonSchema): JsonSchema {
    if (json.$ref === undefined) return json;
    const name = json.$ref.slice("#/$defs/".length).replaceAll("~1", "/").replaceAll("~0", "~");
    return resolve(json.$ref === "#" ? document : (document.$defs?.[name] ?? {}));
  }

  const anything = {};
  function compare(earlier: Part = true, later: Part = true): Outcome {
    if (earlier === false || later === false) return "rejects";
    if (earlier === true) return "keeps";
    const [a, b] = [resolve(earlier), later === true ? anything : resolve(later)];
    if (a === b || comparing.some((pair) => pair[0] === a && pair[1] === b)) return "keeps";
    comparing.push([a, b]);
    const outcome = compareResolved(a, b);
    comparing.pop();
    return outcome;
  }

  function compareResolved(a: JsonSchema, b: JsonSchema): Outcome {
    const branches =
      (a.anyOf ?? a.oneOf)?.map((one) => compare(one, b)) ?? (b.anyOf ?? b.oneOf)?.map((one) => compare(a, one));
    if (branches) return first(branches, "drops", "keeps") ?? "rejects";
    if (disjoint(typesOf(a), typesOf(b)) || disjoint(valuesOf(a), valuesOf(b))) return "rejects";
    const parts = a.type === "object" ? fields(a, b) : a.type === "array" ? items(a, b) : [];
    return first(parts, "rejects", "drops") ?? "keeps";
  }

  /** A part that may be absent does not tell two branches apart. */
  const optional = (outcome: Outcome) => (outcome === "rejects" ? "keeps" : outcome);

  function items(a: JsonSchema, b: JsonSchema): Outcome[] {
    const leading = Math.max(a.prefixItems?.length ?? 0, b.prefixItems?.length ?? 0);
    const required = Math.max(Number(a.minItems ?? 0), Number(b.minItems ?? 0));
    return Array.from({ length: leading + 1 }, (_, at) => {
      const outcome = compare(a.prefixItems?.[at] ?? a.items, b.prefixItems?.[at] ?? b.items);
      return at < required ? outcome : optional(outcome);
    });
  }

  function fields(a: JsonSchema, b: JsonSchema): Outcome[] {
    const field = (known: Part = a.additionalProperties, given: Part = b.additionalProperties ?? !b.properties) =>
      known === undefined && given ? "drops" : compare(known, given);
    const named = Object.keys({ ...a.properties, ...b.properties }).map((name) => {
      const outcome = field(a.properties?.[name], b.properties?.[name]);
      return a.required?.includes(name) || b.required?.includes(name) ? outcome : optional(outcome);
    });
    return [...named, optional(field())];
  }

  function visit(node: unknown): void {
    const branches = isObject(node) && Array.isArray(node.anyOf) ? (node.anyOf as JsonSchema[]) : [];
    for (const [at, later] of branches.entries()) {
      const earlier = branches.slice(0, at).findIndex((branch) => compare(branch, later) === "drops");
      if (earlier < 0) continue;
      throw new Error(
        `branch ${earlier + 1} of a union would drop fields of branch ${at + 1}; ` +
          "put the branch with more fields first, or use strict objects or a discriminated union",
      );
    }
    if (typeof node === "object" && node !== null) Object.values(node).forEach(visit);
  }

  visit(document);
}
