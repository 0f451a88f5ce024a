// Generates straight-line readers and writers during the build. The engine interprets them for a fraction of the fuel
// that converters and zod need. For `{ id: z.int().min(0) }`, the writer is about this:
//
//     (value) => {
//       if (typeof value !== "object" || value === null || isArray(value)) return;
//       let { "id": v0 } = value;
//       if (!(isSafeInteger(v0) && v0 >= 0)) return;
//       return `{"id":${v0}}`;
//     }
//
// Generated code only accepts. For a value that is invalid or unusual, it returns undefined or throws, and the caller
// then runs the general code, which reports all errors. Text from a schema enters the source only as a literal.

import type { Converters } from "./converters.ts";
import type { Form, FormField } from "./forms.ts";
import type { JsonSchema } from "./json-schema.ts";
import type { Convert } from "./scalars.ts";
import type { Rules } from "./zod-rules.ts";

const { stringify } = JSON;
const { isArray } = Array;
const IS_OBJECT = 'if (typeof value !== "object" || value === null || isArray(value)) return;';

/**
 * Costs a fraction of iterating. In UTF-8, only the code points that take two UTF-16 units start with F0 or more.
 * Throws for an unpaired surrogate.
 */
function codePoints(text: string): number {
  const escaped = encodeURI(text);
  return escaped.length === text.length ? text.length : text.length + 1 - escaped.split("%F").length;
}

const BUILT_INS = {
  codePoints,
  isArray,
  isFinite: Number.isFinite,
  isSafeInteger: Number.isSafeInteger,
  keys: Object.keys,
  stringify,
};

/** The source of one function of `value`. */
class Source {
  readonly #constants = new Map<string, unknown>(Object.entries(BUILT_INS));

  /** Returns a name under which the source can use a value. */
  constant(value: unknown): string {
    const name = `c${this.#constants.size}`;
    this.#constants.set(name, value);
    return name;
  }

  compile(body: string): Convert {
    // eslint-disable-next-line @typescript-eslint/no-implied-eval -- See the top of this file.
    const create = new Function(...this.#constants.keys(), `"use strict"; return (value) => { ${body} };`);
    return (create as (...constants: unknown[]) => Convert)(...this.#constants.values());
  }
}

function boundTests(subject: string, { min, max, above, below }: Rules): string[] {
  const bounds = Object.entries({ ">=": min, "<=": max, ">": above, "<": below });
  return bounds.flatMap(([operator, bound]) =>
    bound === undefined ? [] : `${subject} ${operator} ${String(bound)}${typeof bound === "bigint" ? "n" : ""}`,
  );
}

/** A code point takes one or two UTF-16 units, so most strings need no counting. */
function lengthTests(name: string, { min = 0, max }: Rules): string[] {
  const [units, count] = [`${name}.length`, `codePoints(${name})`];
  const isLongEnough = `(${units} >= ${2 * Math.ceil(Number(min)) - 1} || ${count} >= ${String(min)})`;
  const isShortEnough = `(${units} <= ${String(max)} || ${units} <= 2 * ${String(max)} && ${count} <= ${String(max)})`;
  return [...(min > 0 ? [isLongEnough] : []), ...(max === undefined ? [] : [isShortEnough])];
}

function declineUnless(...tests: string[]): string {
  return tests.length ? `if (!(${tests.join(" && ")})) return;` : "";
}

/** Checks a scalar in its JavaScript form. A converter must check the type of any kind that is not one in JSON. */
function scalarCheck({ kind, rules }: Form, name: string, source: Source): string {
  const type = {
    boolean: [`typeof ${name} === "boolean"`],
    integer: [`isSafeInteger(${name})`],
    number: [`isFinite(${name})`],
    string: [`typeof ${name} === "string"`, `${name}.isWellFormed()`],
  }[kind as string];
  const bounds = kind === "string" || kind === "decimal" ? lengthTests(name, rules) : boundTests(name, rules);
  return declineUnless(
    ...(type ?? []),
    ...bounds,
    ...(rules.passes ? [`${source.constant(rules.passes)}(${name})`] : []),
  );
}

const isJsonScalar = ({ kind }: Form) => ["boolean", "integer", "number", "string"].includes(kind);

/** Declares the variables `v0`, `v1` and so on for the fields of `value`. */
function destructure(fields: FormField[]): string {
  return `${IS_OBJECT} let { ${fields.map(({ name }, at) => `${stringify(name)}: v${at}`).join()} } = value;`;
}

/** Runs `statements` for each item of `value`, in the variable `item`. They leave the result in the same variable. */
function eachItem(rules: Rules, statements: string): string {
  return `${declineUnless("isArray(value)", ...boundTests("value.length", rules))}
    const items = [];
    for (let at = 0, count = value.length; at < count; at++) { let item = value[at]; ${statements} items[at] = item; }`;
}

/** Generates one function for each array and object, and inlines all other values. */
abstract class Generator {
  readonly #compiled = new Map<Form, Convert>();

  constructor(protected readonly converters: Converters) {}

  of(form: Form): Convert {
    const source = new Source();
    const compiled = this.#compiled.get(form) ?? source.compile(this.body(form, source));
    this.#compiled.set(form, compiled);
    return compiled;
  }

  protected abstract body(form: Form, source: Source): string;

  /** Replaces a variable with the result of an array's or an object's function. */
  protected call(form: Form, name: string, source: Source): string {
    return `if ((${name} = ${source.constant(this.of(form))}(${name})) === undefined) return;`;
  }

  protected general({ json }: Form, name: string, source: Source): string {
    return `${source.constant(this.converters.of(json))}(${name})`;
  }
}

/** Its functions take a value from `JSON.parse`, and return what the decoder and then validation would. */
export class Readers extends Generator {
  /** `isStrict` must be set if the decoders reject unknown fields. */
  constructor(
    decoders: Converters,
    private readonly isStrict: boolean,
  ) {
    super(decoders);
  }

  protected body(form: Form, source: Source): string {
    if (form.kind === "array") return `${eachItem(form.rules, this.#read(form.items, "item", source))} return items;`;
    if (form.kind === "object") return this.#object(form.fields, source);
    return `${this.#read(form, "value", source)} return value;`;
  }

  /** Replaces a variable with its decoded value. */
  #read(form: Form, name: string, source: Source): string {
    if (form.kind === "array" || form.kind === "object") return this.call(form, name, source);
    if (form.kind === "nullable") return `if (${name} !== null) { ${this.#read(form.present, name, source)} }`;
    if (form.kind === "choice") return declineUnless(`${source.constant(new Set(form.values))}.has(${name})`);
    return (
      (isJsonScalar(form) ? "" : `${name} = ${this.general(form, name, source)};`) + scalarCheck(form, name, source)
    );
  }

  #object(fields: FormField[], source: Source): string {
    const isNullable = ({ json }: Form) => this.converters.schemas.allows(json, "null");
    const mayBeAbsent = ({ isOptional, form }: FormField) => isOptional || !!form.rules.fallback || isNullable(form);
    const counts = fields.map((field, at) => (mayBeAbsent(field) ? `(v${at} !== undefined)` : "1"));
    const reads = fields.map((field, at) => {
      const { form, isOptional } = field;
      const { fallback, validate } = form.rules;
      const [name, read] = [`v${at}`, this.#read(form, `v${at}`, source)];
      const validation = validate ? `${name} = ${source.constant(validate)}(${name});` : "";
      // The general converter would take an absent value for one that it can convert.
      const presence = form.kind === "other" ? declineUnless(`${name} !== undefined`) : "";
      if (!mayBeAbsent(field)) return presence + read + validation;
      const absent = fallback ? `${source.constant(fallback)}()` : isOptional ? "undefined" : "null";
      const isAbsent = isNullable(form) ? "=== undefined" : "== null";
      return `if (${name} ${isAbsent}) ${name} = ${absent}; else { ${read} } ${validation}`;
    });
    // A literal costs less than assignments, but an absent field must have no key, and the order must be kept.
    const optional = fields.findIndex(({ isOptional }) => isOptional);
    const leading = optional < 0 ? fields.length : optional;
    const literal = fields.slice(0, leading).map(({ name }, at) => `${stringify(name)}: v${at}`);
    const assignments = fields.map(({ name, isOptional }, at) =>
      at < leading ? "" : `${isOptional ? `if (v${at} !== undefined)` : ""} record[${stringify(name)}] = v${at};`,
    );
    return `${destructure(fields)}
      ${this.isStrict ? declineUnless(`keys(value).length === ${["0", ...counts].join(" + ")}`) : ""}
      ${reads.join("\n")}
      const record = { ${literal.join()} }; ${assignments.join("")} return record;`;
  }
}

/** Escapes text for a template literal. */
const inTemplate = (text: string) => text.replace(/[\\`$]/g, "\\$&");

/** Returns the JSON text of a value that needs no writing, or undefined for any other value. */
export type Splice = (value: unknown) => string | undefined;

/** Its functions return the JSON text of what validation and then the encoder would return. */
export class Writers extends Generator {
  /** The encoders must be those that drop unknown fields. */
  constructor(
    encoders: Converters,
    private readonly spliceOf: (json: JsonSchema) => Splice | undefined,
  ) {
    super(encoders);
  }

  protected body(form: Form, source: Source): string {
    if (form.kind === "array") {
      const [check, text] = this.#write(form.items, "item", source);
      const toText = text === "${item}" ? "" : `item = \`${text}\`;`;
      return `${eachItem(form.rules, check + toText)} return "[" + items.join() + "]";`;
    }
    if (form.kind === "object") {
      const splice = this.spliceOf(form.json);
      const spliced = splice ? `const text = ${source.constant(splice)}(value); if (text) return text;` : "";
      return spliced + this.#object(form.fields, source);
    }
    const [check, text] = this.#write(form, "value", source);
    return `${check} return \`${text}\`;`;
  }

  /** Returns statements that check a variable and may replace it, and then the template of its text. */
  #write(form: Form, name: string, source: Source): [check: string, text: string] {
    const variable = `\${${name}}`;
    switch (form.kind) {
      case "array":
      case "object":
        return [this.call(form, name, source), variable];
      case "nullable": {
        const [check, text] = this.#write(form.present, name, source);
        return [`if (${name} === null) ${name} = "null"; else { ${check} ${name} = \`${text}\`; }`, variable];
      }
      case "choice": {
        const texts = source.constant(new Map(form.values.map((value) => [value, stringify(value)])));
        return [`if ((${name} = ${texts}.get(${name})) === undefined) return;`, variable];
      }
      case "string":
        return [scalarCheck(form, name, source), `\${stringify(${name})}`];
      case "other":
        return [declineUnless(`${name} !== undefined`), `\${stringify(${this.general(form, name, source)})}`];
      default:
        return [
          scalarCheck(form, name, source),
          isJsonScalar(form) ? variable : `"\${${this.general(form, name, source)}}"`,
        ];
    }
  }

  /** The first required field has no comma. The fields before it end with one, and those after it start with one. */
  #object(fields: FormField[], source: Source): string {
    const first = fields.findIndex(({ isOptional }) => !isOptional);
    let statements = destructure(fields);
    let template = "";
    for (const [at, { name: label, form, isOptional }] of fields.entries()) {
      const name = `v${at}`;
      const [check, value] = this.#write(form, name, source);
      const text = `${at > first ? "," : ""}${inTemplate(stringify(label))}:${value}${at < first ? "," : ""}`;
      const { fallback, validate } = form.rules;
      if (validate) statements += `${name} = ${source.constant(validate)}(${name});`;
      if (fallback) statements += `if (${name} === undefined) ${name} = ${source.constant(fallback)}();`;
      statements += isOptional
        ? `if (${name} === undefined) ${name} = ""; else { ${check} ${name} = \`${text}\`; }`
        : check;
      template += isOptional ? `\${${name}}` : text;
    }
    return `${statements} return ${first < 0 ? `"{" + \`${template}\`.slice(1) + "}"` : `\`{${template}}\``};`;
  }
}

/**
 * Returns a function that completes, in place, the decoding of a page's rows from `JSON.parse`. They must have matched
 * their shape, which leaves only times and 64-bit integers to convert.
 */
export function reviver(row: Form): Convert {
  function revive(form: Form, place: string): string {
    if (form.kind === "time") return `${place} = new Date(${place});`;
    if (form.kind === "int64" || form.kind === "uint64") return `${place} = BigInt(${place});`;
    if (form.kind === "nullable") return ifPresent(place, revive(form.present, place));
    if (form.kind !== "object") return "";
    const each = ({ name, form, isOptional }: FormField) => {
      const field = `${place}[${stringify(name)}]`;
      return isOptional ? ifPresent(field, revive(form, field)) : revive(form, field);
    };
    return form.fields.map(each).join("");
  }
  const ifPresent = (place: string, statements: string) => statements && `if (${place} != null) { ${statements} }`;
  const statements = revive(row, "item.value");
  const loop = `for (let at = 0, item; (item = value[at]); at++) { ${statements} }`;
  return new Source().compile(`${statements && loop} return value;`);
}
