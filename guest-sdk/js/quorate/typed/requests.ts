// JSON as it crosses the plugin's boundary.

import { type Binary, fromBytes, fromUtf8, isShortAscii, toBytes, toUtf8 } from "./binary.ts";
import { expected } from "./errors.ts";
import type { TextStore } from "./host.ts";
import { isObject } from "./schema.ts";

const NESTING_LEVELS_MAX = 64;
const BYTE_ORDER_MARK = "\xef\xbb\xbf";

interface Request extends Record<string, unknown> {
  method: string;
  args: Record<string, unknown>;
}

export function stringify(json: unknown): Binary {
  return toUtf8(JSON.stringify(json));
}

export function serialize(json: unknown): Uint8Array {
  return toBytes(stringify(json));
}

/** Stops counting once the limit is exceeded. */
function count(json: string, bracket: string): number {
  return json.split(bracket, NESTING_LEVELS_MAX + 2).length - 1;
}

/** Checked before parsing, because the engine's parser would overflow the stack. */
export function nestsTooDeeply(json: string): boolean {
  if (count(json, "[") + count(json, "{") <= NESTING_LEVELS_MAX) return false;
  const pieces = json.replaceAll("\\\\", "").replaceAll('\\"', "").split('"');
  const outsideStrings = pieces.filter((_, at) => at % 2 === 0).join("");
  let depth = 0;
  for (const character of outsideStrings) {
    if (character === "]" || character === "}") depth--;
    else if ((character === "[" || character === "{") && ++depth > NESTING_LEVELS_MAX) return true;
  }
  return false;
}

function withoutByteOrderMark(json: string): string {
  return json.startsWith(BYTE_ORDER_MARK) ? json.slice(BYTE_ORDER_MARK.length) : json;
}

/** Parses a receiver's reply or rejection. Throws a Mismatch. */
export function parseJson(bytes: Uint8Array): unknown {
  const json = fromBytes(bytes);
  if (json.length > NESTING_LEVELS_MAX && nestsTooDeeply(json)) {
    expected(`at most ${NESTING_LEVELS_MAX} levels of arrays and objects`);
  }
  try {
    return JSON.parse(isShortAscii(bytes) ? json : fromUtf8(withoutByteOrderMark(json)));
  } catch {
    return expected("UTF-8 JSON");
  }
}

/** Throws a Mismatch with an empty path if the request is malformed. `decode` is that of `store-text`. */
export function parseRequest(bytes: Uint8Array, decode: TextStore["decode"]): Request {
  const text = decode(bytes);
  const json = text || fromBytes(bytes);
  if (json.length > NESTING_LEVELS_MAX && nestsTooDeeply(json)) {
    expected(`at most ${NESTING_LEVELS_MAX} levels of arrays and objects`);
  }
  let request: unknown;
  try {
    request = JSON.parse(text.startsWith("\ufeff") ? text.slice(1) : text);
  } catch {
    // Reported below, like any other malformed request.
  }
  if (isObject(request) && Object.keys(request).length === ("args" in request ? 2 : 1)) {
    if (typeof request.method === "string" && isObject((request.args ??= {}))) return request as Request;
  }
  return expected('UTF-8 JSON of the form {"method": "NAME", "args": {...}}');
}
