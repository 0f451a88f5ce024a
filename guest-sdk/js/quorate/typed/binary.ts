// The SDK holds bytes in strings, which the engine concatenates, compares and searches natively. An interpreted loop over
// a Uint8Array costs hundreds of units of fuel per byte.

/** A string with one character per byte. */
export type Binary = string;

export const NO_BYTES = new Uint8Array(0);

const ASCII = /^[^\x80-\uffff]*$/;
/** Enough for a UUID. The limit bounds the fuel that a failed test wastes. */
const PLAIN_CHARACTERS_MAX = 40;
/** Passing more bytes as arguments would allocate too much memory. */
const ARGUMENT_BYTES_MAX = 1024;
const { apply } = Reflect;
const { max } = Math;
/** Missing in Node.js 20, where unit tests may run. */
const { fromBase64 } = Uint8Array as { fromBase64?: (base64: string) => Uint8Array };

export const toBytes: (binary: Binary) => Uint8Array = fromBase64
  ? (binary) => fromBase64(btoa(binary))
  : (binary) => Uint8Array.from(binary, (character) => character.charCodeAt(0));

export const fromBytes: (bytes: Uint8Array) => Binary = fromBase64
  ? (bytes) => atob((bytes as Uint8Array & { toBase64(): string }).toBase64())
  : (bytes) => Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");

/** Throws a URIError for an unpaired surrogate. */
export function toUtf8(text: string): Binary {
  // eslint-disable-next-line @typescript-eslint/no-deprecated -- The engine has no other native UTF-8 encoder.
  return ASCII.test(text) ? text : unescape(encodeURIComponent(text));
}

/** Throws a URIError for invalid UTF-8. */
export function fromUtf8(binary: Binary): string {
  // eslint-disable-next-line @typescript-eslint/no-deprecated -- The engine has no other native UTF-8 decoder.
  return ASCII.test(binary) ? binary : decodeURIComponent(escape(binary));
}

/** Like `decode` of `store-text`, for unit tests. */
export function textOrEmpty(bytes: Uint8Array): string {
  try {
    return fromUtf8(fromBytes(bytes));
  } catch {
    return "";
  }
}

/** True for typical names and IDs, and only for strings that need no encoding in UTF-8, JSON strings or keys. */
export function isPlainText(value: unknown): value is string {
  if (typeof value !== "string" || value.length > PLAIN_CHARACTERS_MAX) return false;
  // `encodeURI` is much cheaper than a regular expression, unless it has to escape text in another script.
  if (value >= "\x80" || !value.isWellFormed()) return false;
  const escaped = encodeURI(value);
  return escaped === value || escaped.replaceAll("%20", " ") === value;
}

/** True for up to `ARGUMENT_BYTES_MAX` bytes of ASCII. Costs half the fuel of a regular expression. */
export function isShortAscii(bytes: Uint8Array): boolean {
  return bytes.length <= ARGUMENT_BYTES_MAX && apply(max, undefined, bytes) < 0x80;
}

/** Returns undefined unless `base64` is in the standard form, with padding. */
export function parseBase64(base64: unknown): Binary | undefined {
  if (typeof base64 !== "string") return undefined;
  try {
    const binary = atob(base64);
    return btoa(binary) === base64 ? binary : undefined;
  } catch {
    return undefined;
  }
}

/** Encodes the low 32 bits of an integer, big-endian. */
export function u32(value: number): Binary {
  return String.fromCharCode(value >>> 24, (value >> 16) & 0xff, (value >> 8) & 0xff, value & 0xff);
}

export function readU32(binary: Binary, at: number): number {
  const high = (binary.charCodeAt(at) << 24) | (binary.charCodeAt(at + 1) << 16);
  return (high | (binary.charCodeAt(at + 2) << 8) | binary.charCodeAt(at + 3)) >>> 0;
}

/** The weight of the upper half of a 64-bit integer. */
export const HIGH_WORD = 2 ** 32;

export function u64(value: number): Binary {
  return u32(value / HIGH_WORD) + u32(value);
}

export function readU64(binary: Binary, at: number): number {
  return readU32(binary, at) * HIGH_WORD + readU32(binary, at + 4);
}
