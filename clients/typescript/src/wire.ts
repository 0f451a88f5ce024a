// Requests and responses of the HTTP API.

import { QuorateError, reasonOf, RejectionError, TrapError } from "./errors.js";
import type { HttpRequest } from "./platform/http.js";
import type { Content, Reply } from "./results.js";

/** The largest reply, 16 MiB, with a margin. */
const RESPONSE_BYTES_MAX = 17 * 2 ** 20;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A request that any node can serve. */
export interface Operation<T> {
  method: "GET" | "POST" | "PUT";
  path: string;
  body?: HttpRequest["body"];
  /** Evaluated for each attempt. */
  headers?: () => Record<string, string>;
  /** Set if a lost response means an unknown outcome. All other operations are idempotent. */
  command?: "deduplicated" | "at-most-once";
  /** The group of a command that has an idempotency key. */
  keyedGroup?: string;
  /** The feature to report as unsupported if the node does not know `path`. */
  feature?: string;
  /** Reads a response that has no error reason. An exception of a foreign type counts as a lost response. */
  read: (response: Response, origin: string) => Promise<T>;
}

/** A unary gRPC method in the protobuf JSON mapping, which omits default values and writes 64-bit integers as text. */
export function rpc<T>(method: string, request: object): Operation<T> {
  // JSON.stringify would turn NaN and Infinity into null, which selects the default.
  const replacer = (_: string, value: unknown) =>
    typeof value === "bigint" || (typeof value === "number" && !Number.isFinite(value)) ? String(value) : value;
  return {
    method: "POST",
    path: `/quorate.v1.${method}`,
    headers: () => ({ "content-type": "application/json" }),
    body: JSON.stringify(request, replacer),
    read: readJson<T>,
  };
}

/** Adds a payload to `fields`, and decodes its text only on demand. */
export function withContent<const T>(payload: Uint8Array, fields: T): T & Content {
  return {
    ...fields,
    payload,
    get text() {
      return decoder.decode(payload);
    },
  };
}

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function unexpected(response: Response): Error {
  return new Error(`unexpected response with HTTP status ${response.status}`);
}

async function readBytes(response: Response): Promise<Uint8Array> {
  const reader = response.body?.getReader();
  const chunks = [];
  let size = 0;
  for (let chunk; (chunk = (await reader?.read())?.value);) {
    chunks.push({ chunk, offset: size });
    size += chunk.length;
    if (size > RESPONSE_BYTES_MAX) throw new Error(`the response exceeds ${RESPONSE_BYTES_MAX} bytes`);
  }
  const body = new Uint8Array(size);
  for (const { chunk, offset } of chunks) body.set(chunk, offset);
  return body;
}

export async function readJson<T>(response: Response): Promise<T> {
  if (!response.ok) throw unexpected(response);
  return JSON.parse(decoder.decode(await readBytes(response))) as T;
}

/** Parses an error body or an `ended` event. An error without a reason comes from a broken link between nodes. */
export function parseError(json: string): Error {
  const { reason, message = "", cause = "", cure = "", ...metadata } = JSON.parse(json) as QuorateError["metadata"];
  return reason ? new QuorateError(reason, message, cause, cure, metadata) : new Error(message);
}

/** With `feature`, reports an unknown path as a feature that the node's release lacks. */
export async function readError(response: Response, feature?: string): Promise<Error> {
  const error = parseError(decoder.decode(await readBytes(response)));
  if (!feature || response.status !== 404 || reasonOf(error) !== "INVALID_ARGUMENT") return error;
  return new QuorateError(
    "NOT_FINALIZED",
    `the node at ${new URL(response.url).origin} does not support ${feature}`,
    "the node runs a release before 0.3.0",
    "upgrade all nodes, and then run `quorate cluster finalize`",
  );
}

/** Reads a plugin's outcome from the headers. The status proves nothing, because a proxy may have generated it. */
export async function readOutcome(response: Response): Promise<Reply> {
  const header = (name: string) => response.headers.get(`quorate-${name}`) ?? "";
  const payload = await readBytes(response);
  const index = BigInt(header("index"));
  const repeated = header("repeated") === "true";
  switch (header("outcome")) {
    case "reply":
      return withContent(payload, {
        index,
        ordinal: Number(header("ordinal")),
        timeMs: Number(header("time-ms")),
        repeated,
      });
    case "rejection":
      throw new RejectionError(payload, index, repeated);
    case "trap":
      throw new TrapError(header("trap"), decoder.decode(payload), index, repeated);
    default:
      throw unexpected(response);
  }
}
