// The globals that a plugin has in addition to the ECMAScript library. Compile without the "DOM" library, so that the
// compiler reports the use of any other. Do not combine this file with @types/node, which declares the same names.

/** Writes to the node's log. Output of top-level code is discarded. */
// eslint-disable-next-line no-var -- Only `var` declares a property of globalThis.
declare var console: Record<"debug" | "log" | "info" | "warn" | "error", (...values: unknown[]) => void>;

/** Random values that differ for each command and are the same on every replica. They are not secret. */
declare const crypto: {
  /** Fills an array of at most 65,536 bytes, and returns it. */
  getRandomValues<
    T extends
      | Int8Array
      | Uint8Array
      | Uint8ClampedArray
      | Int16Array
      | Uint16Array
      | Int32Array
      | Uint32Array
      | BigInt64Array
      | BigUint64Array,
  >(
    array: T,
  ): T;
  /** Returns a version 4 UUID. */
  randomUUID(): `${string}-${string}-${string}-${string}-${string}`;
};

/** Follows the log time, in milliseconds from an arbitrary origin. It does not advance during a call. */
declare const performance: { now(): number };

/** Returns a deep copy. Throws a TypeError for functions and symbols. */
declare function structuredClone<T>(value: T): T;
/** Decodes base64 to a string with one character per byte. */
declare function atob(base64: string): string;
/** Encodes a string with one character per byte as base64. */
declare function btoa(binary: string): string;

declare class DOMException extends Error {
  constructor(message?: string, name?: string);
  readonly code: number;
}

declare class TextEncoder {
  readonly encoding: "utf-8";
  encode(text?: string): Uint8Array<ArrayBuffer>;
  encodeInto(text: string, destination: Uint8Array): { read: number; written: number };
}

/** Decodes UTF-8, UTF-16 and single-byte encodings. */
declare class TextDecoder {
  constructor(label?: string, options?: { fatal?: boolean; ignoreBOM?: boolean });
  readonly encoding: string;
  readonly fatal: boolean;
  readonly ignoreBOM: boolean;
  decode(bytes?: ArrayBufferLike | ArrayBufferView, options?: { stream?: boolean }): string;
}

declare class URL {
  constructor(url: string | URL, base?: string | URL);
  static canParse(url: string | URL, base?: string | URL): boolean;
  static parse(url: string | URL, base?: string | URL): URL | null;
  hash: string;
  host: string;
  hostname: string;
  href: string;
  readonly origin: string;
  password: string;
  pathname: string;
  port: string;
  protocol: string;
  search: string;
  readonly searchParams: URLSearchParams;
  username: string;
  toJSON(): string;
  toString(): string;
}

declare class URLSearchParams {
  constructor(entries?: string | Record<string, string> | Iterable<readonly string[]>);
  readonly size: number;
  append(name: string, value: string): void;
  delete(name: string, value?: string): void;
  entries(): IterableIterator<[string, string]>;
  forEach(visit: (value: string, name: string, parameters: URLSearchParams) => void, thisValue?: unknown): void;
  get(name: string): string | null;
  getAll(name: string): string[];
  has(name: string, value?: string): boolean;
  keys(): IterableIterator<string>;
  set(name: string, value: string): void;
  sort(): void;
  toString(): string;
  values(): IterableIterator<string>;
  [Symbol.iterator](): IterableIterator<[string, string]>;
}
