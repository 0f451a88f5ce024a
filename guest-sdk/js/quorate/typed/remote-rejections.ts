// Decodes a receiver's rejection. Its code and message fit the default fuel, whatever the payload is.

import { type Binary, fromBytes, fromUtf8 } from "./binary.ts";
import { invalid } from "./errors.ts";
import { lossyText } from "./lossy-text.ts";
import type { RemoteRejection, Replies } from "./outcomes.ts";
import { nestsTooDeeply, parseJson } from "./requests.ts";
import { isObject } from "./schema.ts";

/** Parsing a longer payload could exhaust the fuel: a float such as 1e-300 costs over 40,000 units. */
const PARSED_BYTES_MAX = 4096;
/** A member up to the opening quote of its value. */
const MEMBER_START = /^"\w+"\s{0,64}:\s{0,64}"/;

/**
 * Reduces a JSON object to the strings `code` and `message`, which must be its first or last members. The rest is not
 * validated, because an interpreted loop costs 4,000 units of fuel for each byte.
 */
function abridged(json: Binary): Binary {
  const masked = json.replaceAll("\\\\", "__").replaceAll('\\"', "__").trimEnd();
  if (!masked.trimStart().startsWith("{") || !masked.endsWith("}")) return "";
  const members = new Map<string, Binary>();
  let [front, back] = [masked.indexOf("{") + 1, masked.length - 1];
  // `code` is tried again, because `message` can lie between it and the brace.
  for (const name of ['"code"', '"message"', '"code"']) {
    for (const start of members.has(name) ? [] : [masked.indexOf(name), masked.lastIndexOf(name)]) {
      const head = MEMBER_START.exec(masked.slice(start));
      const end = head && masked.indexOf('"', start + head[0].length) + 1;
      if (!end || start < front || end > back) continue;
      if (isSeparator(masked.slice(front, start))) front = end;
      else if (isSeparator(masked.slice(end, back))) back = start;
      else continue;
      members.set(name, json.slice(start, end));
    }
  }
  return `{${[...members.values()].join()}}`;
}

function isSeparator(text: string): boolean {
  return ["", ","].includes(text.trim());
}

function parseHead(json: Binary): unknown {
  try {
    return JSON.parse(fromUtf8(json.length > PARSED_BYTES_MAX || nestsTooDeeply(json) ? abridged(json) : json));
  } catch {
    return undefined;
  }
}

export function decodeRejection(payload: Uint8Array, replies: Replies): RemoteRejection {
  const head = parseHead(fromBytes(payload));
  const { code, message, data } = isObject(head) ? head : {};
  let text: string | undefined, decoded: unknown;
  if (typeof code !== "string" || typeof message !== "string") {
    return {
      code: "$UNTYPED",
      get message() {
        return (text ??= lossyText(payload));
      },
      data: undefined,
    };
  }
  return {
    code: code.toWellFormed(),
    message: message.toWellFormed(),
    get data() {
      if (decoded !== undefined) return decoded;
      try {
        const json = data ?? (parseJson(payload) as { data?: unknown }).data;
        const codec = replies.rejections?.get(code);
        return (decoded = codec ? codec.decode(json ?? null) : json);
      } catch (error) {
        throw invalid(`data of the rejection ${code} of ${replies.name}`, error);
      }
    },
  };
}
