// JSON as it crosses the plugin's boundary.

import { fromBytes, fromUtf8, toBytes, toUtf8 } from "./binary.ts";
import { expected } from "./errors.ts";
import { isObject } from "./schema.ts";

const NESTING_LEVELS_MAX = 64;
const BYTE_ORDER_MARK = "\xef\xbb\xbf";

export function serialize(json: unknown): Uint8Array {
  return toBytes(toUtf8(JSON.stringify(json)));
}

/** Checked before parsing, because the engine's parser would overflow the stack. */
function nestsTooDeeply(json: string): boolean {
  if (json.length <= NESTING_LEVELS_MAX) return false;
  const count = (bracket: string) => json.split(bracket, NESTING_LEVELS_MAX + 2).length - 1;
  if (count("[") + count("{") <= NESTING_LEVELS_MAX) return false;
  const pieces = json.replaceAll("\\\\", "").replaceAll('\\"', "").split('"');
  const outsideStrings = pieces.filter((_, at) => at % 2 === 0).join("");
  let depth = 0;
  for (const character of outsideStrings) {
    if (character === "]" || character === "}") depth--;
    else if ((character === "[" || character === "{") && ++depth > NESTING_LEVELS_MAX) return true;
  }
  return false;
}

/** Throws a Mismatch with an empty path if the request is malformed. */
export function parseRequest(bytes: Uint8Array): { method: string; args: Record<string, unknown> } {
  const json = fromBytes(bytes);
  if (nestsTooDeeply(json)) expected(`at most ${NESTING_LEVELS_MAX} levels of arrays and objects`);
  let request: unknown;
  try {
    request = JSON.parse(fromUtf8(json.startsWith(BYTE_ORDER_MARK) ? json.slice(BYTE_ORDER_MARK.length) : json));
  } catch {
    // Reported below, like any other malformed request.
  }
  if (isObject(request) && Object.keys(request).length === ("args" in request ? 2 : 1)) {
    const { method } = request;
    const args = request.args ?? {};
    if (typeof method === "string" && isObject(args)) return { method, args };
  }
  return expected('UTF-8 JSON of the form {"method": "NAME", "args": {...}}');
}
