// The message format of endpoints: a line of JSON, and then the raw body.

import { type Binary, fromBytes, NO_BYTES, toBytes, toUtf8 } from "./binary.ts";
import { expected, invalid, Mismatch } from "./errors.ts";
import { lossyText } from "./lossy-text.ts";
import type { Receiver, RemoteRejection } from "./outcomes.ts";
import { parseJson, stringify } from "./requests.ts";
import { checkedText } from "./scalars.ts";
import { isObject, isPlainObject } from "./schema.ts";

export const ENDPOINT_PREFIX = "endpoint:";
const NEWLINE = 0x0a;

export interface HttpContent {
  headers?: Record<string, string> | undefined;
  /** A value for `JSON.stringify`, instead of `body`. The content type then defaults to `application/json`. */
  json?: unknown;
  /** A string is sent as UTF-8. */
  body?: Uint8Array | string | undefined;
}

/** An HTTP request of at most 64 KiB. */
export interface HttpRequest extends HttpContent {
  method: string;
  /** Starts with `/`, is relative to the endpoint's URL, and may have a query. */
  path: string;
}

export interface HttpBody {
  readonly body: Uint8Array;
  /** Decodes the body as UTF-8, and replaces invalid sequences. After 4 KiB that have them, the rest is Latin-1. */
  readonly text: () => string;
  /**
   * Throws if the body is truncated, is not JSON, or nests more than 64 levels. Like `JSON.parse`, it rounds integers
   * beyond 2^53. To keep them exact, pass `text()` to a parser such as lossless-json.
   */
  readonly json: () => unknown;
}

/** An endpoint's final response, whose status can be an error such as 404. */
export interface HttpResponse extends HttpBody {
  readonly status: number;
  /** By lowercase name. */
  readonly headers: Partial<Record<string, string>>;
  /** Whether the body was cut, because the response exceeded 32 KiB. */
  readonly truncated: boolean;
}

/** Returns the final headers and body. Throws a Mismatch. */
export function encodeContent({ headers, json, body }: HttpContent): [HttpContent["headers"], Binary] {
  if (headers !== undefined && !(isPlainObject(headers) && Object.values(headers).every(isText))) {
    expected("`headers` to be an object of strings");
  }
  if (json === undefined) {
    if (body instanceof Uint8Array) return [headers, fromBytes(body)];
    return [headers, isText((body ??= "")) ? toUtf8(body) : expected("`body` to be a string or a Uint8Array")];
  }
  if (body !== undefined) expected("`json` or `body`, but not both");
  const hasType = Object.keys(headers ?? {}).some((name) => name.toLowerCase() === "content-type");
  const text = toUtf8(checkedText(JSON.stringify(json)));
  return [hasType ? headers : { "content-type": "application/json", ...headers }, text];
}

function isText(value: unknown): boolean {
  return typeof value === "string" && value.isWellFormed();
}

export function encodeRequest({ method, path, headers, json, body, ...others }: HttpRequest): Uint8Array {
  try {
    for (const name in others) throw new Mismatch("unknown field", [name]);
    if (!isText(method) || !method) expected('a `method` such as "POST"');
    if (!isText(path) || !path.startsWith("/")) expected("a `path` that starts with /");
    const [allHeaders, content] = encodeContent({ headers, json, body });
    return toBytes(stringify({ method, path, headers: allHeaders }) + (content && "\n" + content));
  } catch (error) {
    throw invalid("HTTP request", error);
  }
}

/** Returns the first line and the body of a request or response. Throws a Mismatch. */
export function splitHttp(bytes: Uint8Array): [Record<string, unknown>, HttpBody] {
  const end = bytes.indexOf(NEWLINE);
  const head = parseJson(end < 0 ? bytes : bytes.subarray(0, end));
  if (!isObject(head)) return expected("a JSON object in the first line");
  const body = end < 0 ? NO_BYTES : bytes.slice(end + 1);
  const json = () => {
    try {
      if (head.truncated === true) throw new Mismatch("it is truncated");
      return parseJson(body);
    } catch (error) {
      throw invalid("HTTP body", error);
    }
  };
  return [head, { body, text: () => lossyText(body), json }];
}

function decodeResponse(reply: Uint8Array): HttpResponse {
  const [{ status, headers = {}, truncated }, body] = splitHttp(reply);
  if (typeof status !== "number" || !isObject(headers)) return expected("a status and headers");
  return { status, headers: headers as HttpResponse["headers"], truncated: truncated === true, ...body };
}

/** The `of` of a callback for `ctx.fetch`. The gateway rejects a request that it does not allow with `REQUEST_REFUSED`. */
export const http: Receiver<HttpResponse, RemoteRejection> = {
  "~replies": { name: "an HTTP call", isHttp: true, decode: decodeResponse },
};
