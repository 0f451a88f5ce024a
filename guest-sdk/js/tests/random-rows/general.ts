// The general code alone, with which the fast paths must agree.

import { Converters } from "../../quorate/typed/converters.ts";
import { JsonSchemas } from "../../quorate/typed/json-schema.ts";
import { type Schema, validator } from "../../quorate/typed/schema.ts";

export function general(schema: Schema) {
  const schemas = new JsonSchemas();
  const [input, output] = [schemas.field(schema, "input"), schemas.of(schema, "output")];
  const strict = new Converters(schemas, "decode");
  const decoders = new Converters(schemas, "decode", strict);
  const encoders = new Converters(schemas, "encode", new Converters(schemas, "encode"));
  const [readArguments, readRow] = [strict.of(schemas.of(schema, "input")), decoders.of(input)];
  const [encodeResult, encodeRow] = [encoders.of(output), encoders.of(input)];
  const validate = validator(schema);
  return {
    readArguments: (json: unknown) => validate(readArguments(json)),
    readRow: (json: unknown) => validate(readRow(json)),
    writeResult: (value: unknown) => JSON.stringify(encodeResult(validate(value) ?? null)),
    writeRow: (value: unknown) => {
      const valid = validate(value);
      validate(valid);
      return JSON.stringify(encodeRow(valid));
    },
  };
}

/** Describes the result or the error of a call, including the order of keys and the types that JSON lacks. */
export function described(call: () => unknown): string {
  function exact(this: Record<string, unknown>, key: string, json: unknown): unknown {
    const value = this[key];
    if (value instanceof Map) return { map: [...(value as Map<unknown, unknown>)] };
    const isInJson = typeof value !== "bigint" && value !== undefined && value === json && !Object.is(value, -0);
    return isInJson ? json : `${typeof value} ${String(json)}`;
  }
  try {
    return JSON.stringify({ value: call() }, exact);
  } catch (error) {
    return String(error).replace(", after the schema applied its defaults and normalizations", "");
  }
}
