// Combines conversion with validation. A value is validated whenever it enters or leaves the plugin's code.

import { Converters } from "./converters.ts";
import { Mismatch } from "./errors.ts";
import { type JsonSchema, JsonSchemas } from "./json-schema.ts";
import type { Convert } from "./scalars.ts";
import { isOptional, rewrites, type Schema, unchanged, validator } from "./schema.ts";
import { type Write, Writers } from "./writers.ts";

export interface Codec {
  json: JsonSchema;
  /** Returns a value for `JSON.stringify`. */
  encode: Convert;
  /** Takes a value from `JSON.parse`. */
  decode: Convert;
}

/** The codec of values that the plugin produces. */
export interface WritingCodec extends Codec {
  /** Like `encode`, but returns JSON text. */
  write: Write;
}

/** Omits a step that does nothing, because every call costs fuel. */
function compose<T>(first: Convert, second: (value: unknown) => T): (value: unknown) => T {
  if (second === unchanged) return first as (value: unknown) => T;
  return first === unchanged ? second : (value) => second(first(value));
}

/** Also validates the result, as every read will. Defaults and normalized values can violate their own schema. */
function readable(validate: Convert): Convert {
  return (value) => {
    const result = validate(value);
    try {
      validate(result);
    } catch (error) {
      if (error instanceof Mismatch) error.message += ", after the schema applied its defaults and normalizations";
      throw error;
    }
    return result;
  };
}

export class Codecs {
  readonly schemas = new JsonSchemas();
  readonly #strictEncoders = new Converters(this.schemas, "encode");
  readonly #strictDecoders = new Converters(this.schemas, "decode");
  readonly encoders = new Converters(this.schemas, "encode", this.#strictEncoders);
  readonly #decoders = new Converters(this.schemas, "decode", this.#strictDecoders);
  readonly #writers = new Writers(this.schemas, this.encoders);

  /** For arguments from a client, in which unknown fields are errors. */
  incoming(schema: Schema): Codec {
    const json = this.schemas.of(schema, "input");
    const [decode, validate] = [this.#strictDecoders.of(json), validator(schema)];
    return { json, encode: this.#strictEncoders.of(json), decode: compose(decode, validate) };
  }

  /** For the arguments of a message, which its receiver validates. */
  sent(schema: Schema): Pick<WritingCodec, "json" | "write"> {
    const json = this.schemas.field(schema, "input");
    return { json, write: this.#writers.of(json) };
  }

  /** For results, events and the data of rejections. */
  outgoing(schema: Schema): WritingCodec {
    const json = this.schemas.of(schema, "output");
    const [encode, decode, validate] = [this.encoders.of(json), this.#decoders.of(json), validator(schema)];
    const absent = isOptional(schema, "output") ? undefined : null;
    const write = this.#writers.of(json);
    return {
      json,
      encode: (value) => encode(validate(value) ?? null),
      write: compose(validate, (value) => write(value ?? null)),
      decode: (value) => decode(value) ?? absent,
    };
  }

  /** For rows and scheduled arguments, which a later version of the plugin may read. */
  stored(schema: Schema): WritingCodec {
    const json = this.schemas.field(schema, "input");
    // Rejects transforms, which would apply again on every read.
    this.schemas.of(schema, "output");
    if (isOptional(schema, "output") && !this.schemas.allows(json, "null")) {
      throw new Error("a stored value cannot be undefined; make it nullable instead of optional");
    }
    const [encode, decode, validate] = [this.encoders.of(json), this.#decoders.of(json), validator(schema)];
    const prepare = rewrites(schema, true) ? readable(validate) : validate;
    const write = compose(prepare, this.#writers.of(json));
    return { json, encode: compose(prepare, encode), write, decode: compose(decode, validate) };
  }
}
