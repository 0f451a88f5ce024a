// Combines conversion with validation. A value is validated whenever it enters or leaves the plugin's code.

import { Converters } from "./converters.ts";
import { Mismatch } from "./errors.ts";
import { type Form, Forms } from "./forms.ts";
import { Readers, Writers } from "./generators.ts";
import { type JsonSchema, JsonSchemas } from "./json-schema.ts";
import { spliceOf } from "./lazy-pages.ts";
import type { Convert } from "./scalars.ts";
import { isOptional, rewrites, rulesOf, type Schema, unchanged, validator } from "./schema.ts";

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
  write: (value: unknown) => string;
}

/** Omits a step that does nothing, because every call costs fuel. */
function compose<T>(first: Convert, second: (value: unknown) => T): (value: unknown) => T {
  if (second === unchanged) return first as (value: unknown) => T;
  return first === unchanged ? second : (value) => second(first(value));
}

/** Tries generated code first. It returns undefined or throws for any value that it leaves to the general code. */
function orElse<T>(generated: Convert, general: (value: unknown) => T): (value: unknown) => T {
  return (value) => {
    try {
      const result = generated(value);
      if (result !== undefined) return result as T;
    } catch {
      // The general code throws again, with the path of the invalid field.
    }
    return general(value);
  };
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
  readonly forms = new Forms(this.schemas);
  readonly #strictReaders = new Readers(this.#strictDecoders, true);
  readonly #readers = new Readers(this.#decoders, false);
  readonly #writers = new Writers(this.encoders, (json) => spliceOf(this.schemas.pages.get(json)));

  /** For arguments from a client, in which unknown fields are errors. */
  incoming(schema: Schema): Codec {
    const present = this.schemas.field(schema, "input");
    const json = this.schemas.whole(schema, "input", present);
    const decode = this.#decoding(schema, present, this.#strictReaders, this.#strictDecoders.of(json));
    return { json, encode: this.#strictEncoders.of(json), decode };
  }

  /** For the arguments of a message, which its receiver validates. */
  sent(schema: Schema): Pick<WritingCodec, "json" | "write"> {
    const json = this.schemas.field(schema, "input");
    const encode = this.encoders.of(json);
    return { json, write: orElse(this.#writers.of(this.forms.of(json)), (value) => JSON.stringify(encode(value))) };
  }

  /** For results, events and the data of rejections. */
  outgoing(schema: Schema): WritingCodec {
    const present = this.schemas.field(schema, "output");
    const json = this.schemas.whole(schema, "output", present);
    const [encodeWhole, decode, validate] = [this.encoders.of(json), this.#decoders.of(json), validator(schema)];
    const encode = (value: unknown) => encodeWhole(value ?? null);
    const absent = isOptional(schema, "output") ? undefined : null;
    return {
      json,
      encode: compose(validate, encode),
      write: this.#writing(schema, present, validate, encode),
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
    const [encode, validate] = [this.encoders.of(json), validator(schema)];
    const prepare = rewrites(schema, true) ? readable(validate) : validate;
    return {
      json,
      encode: compose(prepare, encode),
      write: this.#writing(schema, json, prepare, encode),
      decode: this.#decoding(schema, json, this.#readers, this.#decoders.of(json)),
    };
  }

  /** Like `validator`, for a key, which has no defaults. */
  keyValidator(schema: Schema, json: JsonSchema): Convert {
    const [validate, form] = [validator(schema), this.validatedForm(schema, json)];
    if (validate === unchanged || !form) return validate;
    const write = this.#writers.of(form);
    return orElse((key) => (write(key) === undefined ? undefined : key), validate);
  }

  /** Returns the form that includes all of a schema's validation, if there is one. */
  validatedForm(schema: Schema, json: JsonSchema): Form | undefined {
    const rules = rulesOf(schema);
    return rules && this.forms.of(json, rules);
  }

  #decoding(schema: Schema, json: JsonSchema, readers: Readers, decode: Convert): Convert {
    const [validate, form] = [validator(schema), this.validatedForm(schema, json)];
    if (form) return orElse(readers.of(form), compose(decode, validate));
    return compose(orElse(readers.of(this.forms.of(json)), decode), validate);
  }

  #writing(schema: Schema, json: JsonSchema, validate: Convert, encode: Convert): WritingCodec["write"] {
    const [write, form] = [(value: unknown) => JSON.stringify(encode(value)), this.validatedForm(schema, json)];
    if (form) return orElse(this.#writers.of(form), compose(validate, write));
    return compose(validate, orElse(this.#writers.of(this.forms.of(json)), write));
  }
}
