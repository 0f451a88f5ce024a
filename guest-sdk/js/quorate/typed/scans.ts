// Bounds and pages, which tables and indexes share.

import { type Binary, fromBytes } from "./binary.ts";
import { type Cursors, parseCursors, type PartType } from "./cursors.ts";
import { invalid, invalidArguments, Mismatch } from "./errors.ts";
import { KEY_BYTES_MAX, type Pair, type Store, successor } from "./host.ts";
import { AFTER_ALL_PARTS } from "./keys.ts";
import { PAGE_ROWS_DEFAULT, PAGE_ROWS_MAX, PAGE_VALUE_BYTES_MAX } from "./pages.ts";

type Prefix<K> = K extends readonly [...infer Head, unknown] ? Readonly<K> | Prefix<Head> : readonly [];
/** A whole key, or its leading parts. A single part needs no brackets. */
type Bound<K> = K extends readonly unknown[] ? Prefix<K> | K[0] : K;

/** A row must satisfy every option. A bound compares only the parts that it has, and does not depend on `reverse`. */
export interface RangeOptions<K> {
  /** Whole leading parts of a tuple key. */
  prefix?: Prefix<K> | undefined;
  gt?: Bound<K> | undefined;
  gte?: Bound<K> | undefined;
  lt?: Bound<K> | undefined;
  lte?: Bound<K> | undefined;
  reverse?: boolean | undefined;
}

export interface PageOptions<K> extends RangeOptions<K> {
  /**
   * The `next` cursor of the previous page, or `START..END` for the rows after one cursor up to and including another.
   * A cursor of another table or index is rejected, and none leads outside the routing key, prefix or bounds.
   */
  after?: string | undefined;
  /** From 1 to 1,000 rows. The default is 100. */
  limit?: number | undefined;
}

export interface Page<K, R> {
  rows: { key: K; value: R }[];
  /** Present exactly if more rows follow. */
  next?: string | undefined;
}

/** The order of a table or an index. */
export interface Order {
  /** For error messages, as in `table seats`. */
  subject: string;
  /** Throws a Mismatch. */
  keys: { encodePrefix(parts: unknown): Binary };
  cursorParts: readonly PartType[];
}

function encodeOption({ subject, keys }: Order, option: string, value: unknown): Binary {
  try {
    return keys.encodePrefix(option === "prefix" || Array.isArray(value) ? value : [value]);
  } catch (error) {
    throw invalid(`${option} for ${subject}`, error);
  }
}

const higher = (one: Binary, other: Binary) => (one > other ? one : other);
const lower = (one: Binary, other: Binary) => (one < other ? one : other);

/** Returns the start and the end of the store keys under `base` that satisfy `options` and `cursors`. */
export function keyRange(
  store: Store,
  order: Order,
  base: Binary,
  { prefix, gt, gte, lt, lte, reverse = false }: RangeOptions<unknown>,
  cursors?: Cursors,
): [start: Binary, end: Binary] {
  let start = prefix === undefined ? base : base + encodeOption(order, "prefix", prefix);
  let end = start + AFTER_ALL_PARTS;
  if (gt !== undefined) start = higher(start, base + encodeOption(order, "gt", gt) + AFTER_ALL_PARTS);
  if (gte !== undefined) start = higher(start, base + encodeOption(order, "gte", gte));
  if (lt !== undefined) end = lower(end, base + encodeOption(order, "lt", lt));
  if (lte !== undefined) end = lower(end, base + encodeOption(order, "lte", lte) + AFTER_ALL_PARTS);
  if (cursors?.start !== undefined) {
    if (reverse) end = lower(end, base + cursors.start);
    else start = higher(start, successor(base + cursors.start));
  }
  if (cursors?.end !== undefined) {
    if (reverse) start = higher(start, base + cursors.end);
    else end = lower(end, successor(base + cursors.end));
  }
  if (start.length > KEY_BYTES_MAX) start = store.shortBound(start);
  if (end.length > KEY_BYTES_MAX) end = store.shortBound(end);
  return [start, end];
}

/** Yields batches of the pairs in a `keyRange`. */
export function scanRange(
  store: Store,
  order: Order,
  base: Binary,
  options: RangeOptions<unknown>,
  cursors?: Cursors,
  batch?: number,
): Generator<Pair[], void> {
  const { reverse = false } = options;
  return store.batches(...keyRange(store, order, base, options, cursors), reverse, batch);
}

/** A table or an index under one routing key. A pair's key determines its order, and its value is the stored row. */
export interface Rows<P extends Pair> {
  scan(base: Binary, options: RangeOptions<unknown>, cursors?: Cursors, batch?: number): Iterable<P[]>;
  decode(pair: P, baseBytes: number): { key: unknown; value: unknown };
  /** Returns the same page as `scan` and `decode` would give, if the host can check its rows. */
  checkedPage?(
    base: Binary,
    options: RangeOptions<unknown>,
    cursors: Cursors | undefined,
    limit: number,
  ): Page<unknown, unknown> | undefined;
}

/** Large rows end a page early, so fetching a whole page at once could waste much fuel. */
const PAGE_BATCH_ROWS_MAX = 128;

export function readPage<P extends Pair>(
  source: Rows<P>,
  order: Order,
  base: Binary,
  options: PageOptions<unknown>,
): Page<unknown, unknown> {
  const { after, limit = PAGE_ROWS_DEFAULT } = options;
  if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_ROWS_MAX) {
    throw invalidArguments(new Mismatch(`expected an integer from 1 to ${PAGE_ROWS_MAX}`, ["limit"]));
  }
  const baseBytes = base.length;
  const cursors = after === undefined ? undefined : parseCursors(after, order, baseBytes);
  const checked = source.checkedPage?.(base, options, cursors, limit);
  if (checked) return checked;
  const rows: { key: unknown; value: unknown }[] = [];
  let last: Pair | undefined;
  let valueBytes = 0;
  for (const pairs of source.scan(base, options, cursors, Math.min(limit + 1, PAGE_BATCH_ROWS_MAX))) {
    for (const pair of pairs) {
      valueBytes += pair.value.length;
      if (last && (rows.length === limit || valueBytes > PAGE_VALUE_BYTES_MAX)) {
        return { rows, next: btoa(fromBytes(last.key).slice(baseBytes)) };
      }
      rows.push(source.decode(pair, baseBytes));
      last = pair;
    }
  }
  return { rows };
}
