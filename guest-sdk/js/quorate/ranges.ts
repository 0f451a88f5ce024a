// Sharded groups. An unsharded group behaves like one ordered range with every key. This module requires
// `imports = ["range"]` or `exports = ["resharding"]` in quorate.toml.

import * as range from "quorate:machine/range@0.1.0";
import { bytes, compare, endOf, join, type Key, Rejection } from "./core.js";
import type { Pair, Store } from "./store.js";

/** In a slice, each key and value follows its big-endian length, and `END_OF_PAIRS` ends them. */
const LENGTH_BYTES = 4;
const END_OF_PAIRS = 0xffffffff;
/** Small pairs count as this size, which limits how long the interpreter blocks the range. */
const PAIR_BYTES_MIN = 512;

/** Returns the routing key of the current command or query, if it has one. */
export function routingKey(): Uint8Array | undefined {
  return range.key() ?? undefined;
}

/** Returns the position of a routing key: the key itself, after eight bytes of its hash in a hashed group. */
export function positionOf(key: Key): Uint8Array {
  return range.position(bytes(key));
}

/** Returns this range's positions, from `start` (inclusive) to `end` (exclusive, or unbounded if undefined). */
export function bounds(): { start: Uint8Array; end: Uint8Array | undefined } {
  const [start, end] = range.bounds();
  return { start, end: end ?? undefined };
}

/** Returns whether this range owns a position. */
export function owns(position: Uint8Array): boolean {
  const [start, end] = range.bounds();
  return compare(start, position) <= 0 && (!end || compare(position, end) < 0);
}

/** The store keys under one prefix. Each position has one pair, or any number if the space is nested. */
export class KeySpace {
  readonly prefix: Uint8Array;
  readonly nested: boolean;

  constructor(prefix: Key, { nested = false } = {}) {
    this.prefix = bytes(prefix);
    this.nested = nested;
  }

  /** Returns the store key of a position, or in a nested space, the prefix of its keys. */
  key(position: Uint8Array): Uint8Array {
    if (!this.nested) return join(this.prefix, position);
    const escaped = Array.from(position).flatMap((byte) => (byte ? byte : [0, 0xff]));
    return join(this.prefix, new Uint8Array([...escaped, 0, 1]));
  }

  /** Returns the position in a store key that has this space's prefix. Throws a Rejection if there is none. */
  position(key: Uint8Array): Uint8Array {
    const rest = key.subarray(this.prefix.length);
    if (!this.nested) return rest.slice();
    let end = rest.indexOf(0);
    while (end >= 0 && rest[end + 1] === 0xff) end = rest.indexOf(0, end + 1);
    if (end < 0 || rest[end + 1] !== 1) throw new Rejection("a key in a nested space has no position");
    const escaped = rest.slice(0, end);
    return escaped.includes(0) ? escaped.filter((_, at) => escaped[at - 1] !== 0) : escaped;
  }
}

/** Yields the pairs of all spaces, from the highest position to the lowest. */
function* descending(spaces: KeySpace[], scan: (space: KeySpace) => Generator<Pair, void>) {
  const advance = (space: KeySpace, rest: Generator<Pair, void>) => {
    const { done, value: pair } = rest.next();
    return done ? [] : [{ space, rest, pair, position: space.position(pair.key) }];
  };
  const heads = spaces.flatMap((space) => advance(space, scan(space)));
  for (;;) {
    const head = heads.sort((one, other) => compare(one.position, other.position)).pop();
    if (!head) return;
    yield head;
    heads.push(...advance(head.space, head.rest));
  }
}

/**
 * Removes the pairs of the highest positions, and returns them as a slice of about `size` bytes. No prefix may start
 * with another. `released` is called for each pair, and must not write to `spaces`.
 */
export function releasePairs(
  store: Store,
  spaces: KeySpace[],
  floor: Uint8Array,
  size: number,
  released?: (pair: Pair) => void,
): { border: Uint8Array; slice: Uint8Array } {
  // Scans start at the range's end, below the tombstones of earlier slices.
  const { end } = bounds();
  const endIn = (space: KeySpace) => (end ? space.key(end) : endOf(space.prefix));
  const scan = (space: KeySpace) => store.range(space.key(floor), endIn(space), { reverse: true });
  const fields: Uint8Array[] = [];
  const changed = new Set<KeySpace>();
  let border = floor;
  let lowest: Uint8Array | undefined;
  for (const { space, pair, position } of descending(spaces, scan)) {
    if (lowest && size <= 0 && compare(position, lowest) !== 0) {
      border = lowest;
      break;
    }
    lowest = position;
    changed.add(space);
    fields.push(pair.key, pair.value);
    size -= Math.max(pair.key.length + pair.value.length, PAIR_BYTES_MIN);
    released?.(pair);
  }
  for (const space of changed) store.deleteRange(space.key(border), endIn(space));
  return { border, slice: encode(fields) };
}

function encode(fields: Uint8Array[]): Uint8Array {
  const slice = new Uint8Array(fields.reduce((sum, field) => sum + LENGTH_BYTES + field.length, LENGTH_BYTES));
  const view = new DataView(slice.buffer);
  let at = 0;
  for (const field of fields) {
    view.setUint32(at, field.length);
    slice.set(field, at + LENGTH_BYTES);
    at += LENGTH_BYTES + field.length;
  }
  view.setUint32(at, END_OF_PAIRS);
  return slice;
}

/**
 * Stores the pairs that `releasePairs` returned, and returns any bytes that the plugin appended to them. `adopted` is
 * called after each pair. Throws a RangeError if the slice is truncated.
 */
export function adoptPairs(store: Store, slice: Uint8Array, adopted?: (pair: Pair) => void): Uint8Array {
  const view = new DataView(slice.buffer, slice.byteOffset, slice.length);
  let at = 0;
  const field = () => {
    const start = at + LENGTH_BYTES;
    at = start + view.getUint32(at);
    return slice.slice(start, at);
  };
  while (view.getUint32(at) !== END_OF_PAIRS) {
    const pair = { key: field(), value: field() };
    store.put(pair.key, pair.value);
    adopted?.(pair);
  }
  return slice.slice(at + LENGTH_BYTES);
}
