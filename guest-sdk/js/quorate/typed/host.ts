import { type Binary, fromBytes, toBytes } from "./binary.ts";
import type { Caller, LogLevel } from "./types.ts";

export interface Pair {
  key: Uint8Array;
  value: Uint8Array;
}

/** The group's ordered key-value store. A range includes `start` and excludes `end`, which is unbounded if null. */
export interface RawStore {
  get(key: Uint8Array): Uint8Array | null | undefined;
  put(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
  deleteRange(start: Uint8Array, end: Uint8Array | null): void;
  /** Returns at most `limit` pairs, and at least one unless the range is empty. */
  scan(start: Uint8Array, end: Uint8Array | null, limit: number, reverse: boolean): Pair[];
}

/** The interface `store-text`. It returns bytes that are not UTF-8 as the empty string. */
export interface TextStore {
  get: (key: Uint8Array) => string | null | undefined;
  put: (key: Uint8Array, value: string) => void;
  /** Returns no page unless all of its rows match `shape`. */
  scan: (
    start: Uint8Array,
    end: Uint8Array,
    limit: number,
    reverse: boolean,
    prefixBytes: number,
    shape: string,
  ) => { rows: string; next?: Uint8Array | null | undefined } | null | undefined;
  encode: (text: string) => Uint8Array;
  decode: (bytes: Uint8Array) => string;
}

/** The range of a sharded group in which the plugin runs. */
export interface Range {
  routingKey: () => Uint8Array | undefined;
  positionOf: (key: Uint8Array) => Uint8Array;
  owns: (position: Uint8Array) => boolean;
}

/** What the SDK needs from a node. The test harness implements it in memory. */
export interface Host {
  store: RawStore;
  text: TextStore;
  range: Range;
  emit: (topic: string, payload: Uint8Array) => void;
  send: (origin: Uint8Array, to: string, key: Uint8Array, command: Uint8Array, tag: Uint8Array) => void;
  setEventKey: (key: Uint8Array) => void;
  setTimer: (id: number, atMs: number) => void;
  log: (level: LogLevel, values: unknown[]) => void;
  caller: () => Caller | undefined;
  /** A user's claims as JSON. Other callers have none. */
  claims: () => string | null | undefined;
  group: () => { id: number | bigint; name: string };
  random: () => bigint;
}

/** Small enough that a loop which stops early wastes little fuel. */
const BATCH_PAIRS = 32;

/** The store, with binary strings as keys and values. */
export class Store {
  constructor(readonly raw: RawStore) {}

  get(key: Binary): Binary | undefined {
    const value = this.raw.get(toBytes(key));
    return value ? fromBytes(value) : undefined;
  }

  put(key: Binary, value: Binary): void {
    this.raw.put(toBytes(key), toBytes(value));
  }

  delete(key: Binary): void {
    this.raw.delete(toBytes(key));
  }

  firstKey(start: Binary, end: Binary): Binary | undefined {
    const pair = this.raw.scan(toBytes(start), toBytes(end), 1, false)[0];
    return pair && fromBytes(pair.key);
  }

  /** Yields the pairs of a range, which it fetches in batches. */
  *scan(start: Binary, end: Binary | null, reverse = false, batch = BATCH_PAIRS): Generator<Pair, void> {
    for (const pairs of this.batches(start, end, reverse, batch)) yield* pairs;
  }

  /** Like `scan`, but cheaper for each pair. */
  *batches(start: Binary, end: Binary | null, reverse: boolean, batch = BATCH_PAIRS): Generator<Pair[], void> {
    while (end === null || start < end) {
      const pairs = this.raw.scan(toBytes(start), end === null ? null : toBytes(end), batch, reverse);
      const last = pairs.at(-1);
      if (!last) return;
      const key = fromBytes(last.key);
      if (reverse) end = key;
      else start = this.after(key);
      yield pairs;
    }
  }

  /** The bound from which a scan continues after `key`. */
  after(key: Binary): Binary {
    return key.length < KEY_BYTES_MAX || this.isExtended(key) ? key + "\0" : successor(key);
  }

  /** Replaces a bound of more than `KEY_BYTES_MAX`, which the host could refuse, with one that selects the same keys. */
  shortBound(bound: Binary): Binary {
    const head = bound.slice(0, KEY_BYTES_MAX);
    return head === bound || this.isExtended(head) ? bound : successor(head);
  }

  /** Whether a longer key starts with `key`. Raw keys can exceed `KEY_BYTES_MAX` in a group with a higher limit. */
  private isExtended(key: Binary): boolean {
    const end = prefixEnd(key);
    const [last] = this.raw.scan(toBytes(key), end === null ? null : toBytes(end), 1, true);
    return last !== undefined && last.key.length > key.length;
  }
}

/** The host's default limit, which also applies to the bounds of a scan. */
export const KEY_BYTES_MAX = 4096;

/** The first key that follows every key with this prefix, or null if there is none. */
export function prefixEnd(prefix: Binary): Binary | null {
  let last = prefix.length - 1;
  while (prefix[last] === "\xff") last--;
  return last < 0 ? null : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/** The first possible key after `key`. */
export function successor(key: Binary): Binary {
  return (key.length < KEY_BYTES_MAX ? null : prefixEnd(key)) ?? key + "\0";
}
