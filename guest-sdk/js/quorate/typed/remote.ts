// Declares the commands of other plugins. Declarations are compiled during the build, so they cost no fuel.

import { isPlainText, NO_BYTES, toBytes, toUtf8 } from "./binary.ts";
import { type Codec, Codecs } from "./codecs.ts";
import { invalid, Mismatch } from "./errors.ts";
import type { JsonSchema } from "./json-schema.ts";
import { ROUTING_KEY_BYTES_MAX } from "./keys.ts";
import type { NoArgs } from "./machine.ts";
import type { BuiltInRejection, Receiver } from "./outcomes.ts";
import { define, requireName, requireOptions } from "./plugin.ts";
import { parseJson, serialize } from "./requests.ts";
import type { Input, Output, Schema } from "./schema.ts";
import type { Arguments } from "./types.ts";

/** An encoded command for `ctx.send`, with the result `R` and the rejections `E`. */
export interface Message<R = unknown, E = unknown> {
  readonly "~types"?: { result: R; rejection: E };
  readonly key: Uint8Array;
  readonly command: Uint8Array;
}

/** A command of another plugin. Calling it only encodes a message, and throws if the arguments have the wrong types. */
export interface Remote<A, R, E> extends Receiver<R, E> {
  (...args: Arguments<A>): Message<R, E>;
}

type Rejections = Record<string, string | { description?: string; data?: Schema }>;
type Data<R> = R extends { data: infer S } ? Output<S> : unknown;
type Declared<E> = { [C in keyof E]: { code: C; message: string; data: Data<E[C]> } }[keyof E];

interface RemoteSignature<A, R, E> {
  /** Only their types are checked. The receiver applies checks, defaults and transforms. */
  args?: A;
  /** Omit it to ignore the result. */
  result?: R;
  /** The receiver's routing key, if it has one. */
  routingKey?: NoInfer<keyof Input<A> & string>;
  /** The receiver's rejections, as in `machine()`. */
  rejections?: E;
}

/** Separate from the plugin's codecs, so that the receivers' types stay out of its description. */
const codecs = /* @__PURE__ */ new Codecs();

function keyEncoder(args: JsonSchema, name: string): (args: Record<string, unknown>) => Uint8Array {
  const { properties, required } = codecs.schemas.resolve(args);
  const field = codecs.schemas.resolve(properties?.[name] ?? {});
  if (!required?.includes(name) || field.type !== "string") {
    throw new Error(`the routing key \`${name}\` must be a required string argument`);
  }
  const encode = codecs.encoders.of(field);
  return (values) => {
    const value = values[name];
    const key = isPlainText(value) ? value : toUtf8(encode(value) as string);
    if (key && key.length <= ROUTING_KEY_BYTES_MAX) return toBytes(key);
    throw new Mismatch(`a routing key must have 1 to ${ROUTING_KEY_BYTES_MAX} bytes`, [name]);
  };
}

function dataCodecs(rejections: Rejections): Map<string, Codec> {
  const compiled = new Map<string, Codec>();
  for (const [code, rejection] of Object.entries(rejections)) {
    if (typeof rejection === "string") continue;
    requireOptions(rejection, ["description", "data"]);
    if (rejection.data) compiled.set(code, codecs.outgoing(rejection.data));
  }
  return compiled;
}

/** Declares a command of another plugin, or of this one. Call it at the top level. A mistake fails the build. */
export function remote<
  A extends Schema = NoArgs,
  R extends Schema | undefined = undefined,
  E extends Rejections = Rejections,
>(
  name: string,
  signature: RemoteSignature<A, R, E>,
): Remote<Input<A>, R extends Schema ? Output<R> : undefined, Declared<E> | BuiltInRejection> {
  return define(`remote command \`${name}\``, () => {
    requireName(name);
    requireOptions(signature, ["args", "result", "routingKey", "rejections"]);
    const { json, write } = codecs.sent(signature.args ?? {});
    if (!codecs.schemas.allows(json, "object")) throw new Error("`args` must describe an object");
    const keyOf = signature.routingKey === undefined ? undefined : keyEncoder(json, signature.routingKey);
    const result = signature.result && codecs.outgoing(signature.result);
    const head = `{"method":"${name}","args":`;

    const message = (args: unknown = {}) => {
      try {
        const command = toBytes(toUtf8(head + write(args) + "}"));
        return { command, key: keyOf ? keyOf(args as Record<string, unknown>) : NO_BYTES };
      } catch (error) {
        throw invalid(`arguments of the message ${name}`, error);
      }
    };
    const replies = {
      name,
      isHttp: false,
      decode: (reply: Uint8Array) => result?.decode(parseJson(reply)),
      encode: (value: unknown) => serialize((result ? result.encode(value) : value) ?? null),
      rejections: dataCodecs(signature.rejections ?? {}),
    };
    return Object.assign(message, { "~replies": replies });
  });
}
