// `ctx.send` and `ctx.fetch`. The host checks a destination's syntax and the limits of commands, which costs no fuel.

import { isPlainText, NO_BYTES, toBytes, toUtf8 } from "./binary.ts";
import { invalid } from "./errors.ts";
import type { Host } from "./host.ts";
import { encodeRequest, ENDPOINT_PREFIX, type HttpRequest } from "./http.ts";
import type { Plugin } from "./plugin.ts";
import type { Message } from "./remote.ts";

const TAG_BYTES_MAX = 4096;

export function sending({ methods }: Plugin, host: Host, current: { routingKey: string }) {
  function tagOf(isHttp: boolean, name: string | undefined, args: unknown): Uint8Array {
    if (name === undefined) {
      if (args !== undefined) throw new TypeError("a message has callback arguments, but no callback");
      return NO_BYTES;
    }
    const callback = methods.get(name)?.callback;
    if (!callback) throw new TypeError(`the plugin declares no callback \`${name}\``);
    if (callback.replies.isHttp !== isHttp) {
      throw new TypeError(`the callback \`${name}\` is for ${isHttp ? "ctx.send" : "ctx.fetch"}; check its \`of\``);
    }
    let tag;
    try {
      tag = host.text.encode(callback.tagHead + callback.writeArgs(args ?? {}) + "}");
    } catch (error) {
      throw invalid(`arguments of the callback ${name}`, error);
    }
    if (tag.length <= TAG_BYTES_MAX) return tag;
    throw new RangeError(
      `the callback ${name} and its arguments exceed ${TAG_BYTES_MAX} bytes; keep the data in a table`,
    );
  }

  function origin(): Uint8Array {
    const key = current.routingKey;
    // eslint-disable-next-line @typescript-eslint/no-unsafe-never -- `isPlainText` also rejects some strings.
    return key ? toBytes(isPlainText(key) ? key : toUtf8(key)) : NO_BYTES;
  }

  return {
    send: (to: unknown, message: Message | undefined, callback?: string, args?: unknown): void => {
      // The engine would trap on an invalid string without a message.
      if (typeof to !== "string" || !to.isWellFormed() || to.startsWith(ENDPOINT_PREFIX)) {
        throw new TypeError("ctx.send needs a group's NAME or TENANT/NAME; to call an endpoint, use ctx.fetch");
      }
      if (!message?.command) throw new TypeError("ctx.send needs a message from a stub, such as Bank.credit({ ... })");
      host.send(origin(), to, message.key, message.command, tagOf(false, callback, args));
    },
    fetch: (endpoint: unknown, request: HttpRequest, callback?: string, args?: unknown): void => {
      if (typeof endpoint !== "string" || !endpoint.isWellFormed() || endpoint.includes(":")) {
        throw new TypeError('ctx.fetch needs the name of an endpoint, such as "payments"; the gateway has its URL');
      }
      host.send(origin(), ENDPOINT_PREFIX + endpoint, NO_BYTES, encodeRequest(request), tagOf(true, callback, args));
    },
  };
}
