// The layout of store keys, which all typed SDKs share.

import {
  type Binary,
  fromBytes,
  fromUtf8,
  HIGH_WORD,
  isPlainText,
  NO_BYTES,
  readU32,
  toBytes,
  toUtf8,
  u32,
} from "./binary.ts";
import type { Codecs } from "./codecs.ts";
import type { PartType } from "./cursors.ts";
import { expected } from "./errors.ts";
import type { Range } from "./host.ts";
import type { JsonSchema } from "./json-schema.ts";
import { checkedText, SCALARS } from "./scalars.ts";

export const ROUTING_KEY_BYTES_MAX = 1024;

/** Prefixes of store keys. */
export const ROUTES = "\xfe\x01";
export const DUE_INDEX = "\xfe\x02";
export const SLOTS = "\xfe\x03";
export const DISPATCH_TIME = "\xfe\x04";
export const INDEX_STATE = "\xfe\x05";
export const SWEEP_CURSOR = "\xfe\x06";
/** Tags that follow a route. */
export const ENTRY = "\0";
export const ROW = "\x01";
export const CALL = "\x02";
/** Follows the name of an index, in place of an entry's values. */
export const VIOLATION = "\xff";
/** Greater than the tag of every key part. */
export const AFTER_ALL_PARTS = "\xff";

const INTEGER_PART = "\x01";
const INTEGER_PART_BYTES = 9;
const TEXT_PART = "\x02";
const TERMINATOR = "\0\x01";
const SIGN_BIT = 2 ** 31;

/** Encodes a string so that the order is kept, and no encoding is a prefix of another. */
export function text(value: unknown): Binary {
  if (isPlainText(value)) return value + TERMINATOR;
  return toUtf8(checkedText(value)).replaceAll("\0", "\0\xff") + TERMINATOR;
}

/** The position after the encoded string that starts at `start`. */
export function textEnd(key: Binary, start: number): number {
  return key.indexOf(TERMINATOR, start) + TERMINATOR.length;
}

export function readText(key: Binary, start: number, end = textEnd(key, start)): string {
  const encoded = key.slice(start, end - TERMINATOR.length);
  // The cheapest way to recognize a typical key, which needs no decoding.
  return encodeURIComponent(encoded) === encoded ? encoded : fromUtf8(encoded.replaceAll("\0\xff", "\0"));
}

/** Like `text`, for bytes. */
export function encodeBinary(binary: Binary): Binary {
  return binary.replaceAll("\0", "\0\xff") + TERMINATOR;
}

export function readBinary(key: Binary, start: number, end: number): Binary {
  return key.slice(start, end - TERMINATOR.length).replaceAll("\0\xff", "\0");
}

export function encodePosition(position: Uint8Array): Binary {
  return position.length ? fromBytes(position).replaceAll("\0", "\0\xff") + TERMINATOR : TERMINATOR;
}

/** Encodes the position of a routing key. */
export function encodeRoute(range: Range, routingKey: string): Binary {
  return encodePosition(range.positionOf(routingKey === "" ? NO_BYTES : toBytes(toUtf8(checkedText(routingKey)))));
}

export function decodeRoute(range: Range, route: Binary): string {
  const hashBytes = range.positionOf(NO_BYTES).length;
  return fromUtf8(route.slice(0, -TERMINATOR.length).replaceAll("\0\xff", "\0").slice(hashBytes));
}

/** The start of an integer part from 0 to 2^32 - 1, which four bytes complete. */
export const SMALL_INTEGER = INTEGER_PART + u32(SIGN_BIT);
/** The route of a plugin without routing keys, unless its group is sharded by hash. */
export const EMPTY_ROUTE = TERMINATOR;

export function encodePart(part: string | number | bigint): Binary {
  if (typeof part === "string") return TEXT_PART + text(part);
  if (typeof part === "number" && part >>> 0 === part) return SMALL_INTEGER + u32(part);
  if (typeof part === "number") return INTEGER_PART + u32(Math.floor(part / HIGH_WORD) + SIGN_BIT) + u32(part);
  return INTEGER_PART + u32(Number(part >> 32n) + SIGN_BIT) + u32(Number(BigInt.asUintN(32, part)));
}

/** Encodes the keys of one table. Its methods throw a Mismatch. */
export class KeyCodec {
  /** Undefined if keys are tuples. */
  private readonly checkScalar;
  /** Whether a key is any string, which `text` already checks. */
  private readonly isText;
  /** Whether a key is any safe integer. */
  readonly isInteger;
  private readonly parts;
  readonly types: PartType[];
  /** The forms of the parts, unless the host would render a key differently than its JSON Schema. */
  readonly forms;

  constructor(json: JsonSchema, { schemas, encoders, forms }: Codecs) {
    const { prefixItems, items } = schemas.resolve(json);
    this.parts = (prefixItems ?? [json]).map((part) => {
      const { "x-native": native, type } = schemas.resolve(part);
      if (items || !["string", "integer", "int64"].includes(native ?? String(type))) {
        throw new Error("a key must be a string, an integer such as z.int() or z.int64(), or a fixed tuple of these");
      }
      return { isText: (native ?? type) === "string", isBigInt: native === "int64", check: encoders.of(part) };
    });
    this.types = this.parts.map(({ isText }) => (isText ? "string" : "integer"));
    this.checkScalar = prefixItems ? undefined : this.parts[0]?.check;
    this.isText = this.checkScalar === checkedText;
    this.isInteger = this.checkScalar !== undefined && this.checkScalar === SCALARS.integer?.encode;
    const isRenderable = prefixItems?.length !== 1 && !this.parts.some(({ isBigInt }) => isBigInt);
    this.forms = isRenderable ? (prefixItems ?? [json]).map((part) => forms.of(part)) : undefined;
  }

  encode(key: unknown): Binary {
    if (this.isText) return TEXT_PART + text(key);
    if (this.checkScalar) {
      this.checkScalar(key);
      return encodePart(key as string | number | bigint);
    }
    if (!Array.isArray(key) || key.length !== this.parts.length) expected(`${this.parts.length} key parts`);
    return this.encodePrefix(key);
  }

  encodePrefix(parts: unknown): Binary {
    if (!Array.isArray(parts) || parts.length > this.parts.length) expected("an array of leading key parts");
    let encoded = "";
    for (let at = 0; at < parts.length; at++) {
      this.parts[at]?.check(parts[at]);
      encoded += encodePart(parts[at] as string | number | bigint);
    }
    return encoded;
  }

  decode(key: Binary): unknown {
    if (this.isText && key.startsWith(TEXT_PART) && textEnd(key, 0) === key.length) return readText(key, 1, key.length);
    const parts = this.split(key);
    if (parts.length !== this.parts.length) expected(`${this.parts.length} key parts`);
    for (let at = 0; at < parts.length; at++) this.parts[at]?.check(parts[at]);
    return this.checkScalar ? parts[0] : parts;
  }

  /** Renders any key for an error message, even one of another type. */
  show(key: Binary): string {
    const parts = this.split(key).map((part) => (typeof part === "string" ? JSON.stringify(part) : String(part)));
    return parts.length > 1 ? `[${parts.join(", ")}]` : parts.join();
  }

  /** Returns the JSON text of any key, even one of another type. */
  json(key: Binary): string {
    const parts = this.split(key).map((part) => (typeof part === "bigint" ? String(part) : part));
    return JSON.stringify(this.checkScalar && parts.length === 1 ? parts[0] : parts);
  }

  private split(key: Binary): (string | number | bigint)[] {
    const parts: (string | number | bigint)[] = [];
    for (let at = 0, end; at < key.length; at = end) {
      if (key[at] === TEXT_PART && (end = textEnd(key, at)) > at) {
        parts.push(readText(key, at + 1, end));
        continue;
      }
      end = at + INTEGER_PART_BYTES;
      const high = readU32(key, at + 1) - SIGN_BIT;
      const low = readU32(key, at + 5);
      parts.push(this.parts[parts.length]?.isBigInt ? (BigInt(high) << 32n) + BigInt(low) : high * HIGH_WORD + low);
    }
    return parts;
  }
}
