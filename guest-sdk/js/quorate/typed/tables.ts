import { type Binary, fromBytes, fromUtf8, isShortAscii, parseBase64, toBytes } from "./binary.ts";
import type { Codecs } from "./codecs.ts";
import { invalid, invalidArguments, Mismatch } from "./errors.ts";
import { KEY_BYTES_MAX, type Pair, type Store, successor } from "./host.ts";
import { KeyCodec, ROUTES, ROW, text } from "./keys.ts";
import { PAGE_ROWS_DEFAULT, PAGE_ROWS_MAX, PAGE_VALUE_BYTES_MAX } from "./pages.ts";
import { rewrites, type Schema, unchanged, validator } from "./schema.ts";

/** The declaration of a table. Methods reach its rows through `ctx.db`. */
export interface Table<K extends Schema = Schema, R extends Schema = Schema> {
  readonly key: K;
  readonly row: R;
}

/** Declares a table. A key is a string, an integer, or a tuple of these. Strings are ordered by their UTF-8 bytes. */
export function table<K extends Schema, R extends Schema>(key: K, row: R): Table<K, R> {
  return { key, row };
}

type Prefix<K> = K extends readonly [...infer Head, unknown] ? Readonly<K> | Prefix<Head> : readonly [];

export interface RangeOptions<K> {
  /** Whole leading parts of a tuple key. */
  prefix?: Prefix<K> | undefined;
  reverse?: boolean | undefined;
}

export interface PageOptions<K> extends RangeOptions<K> {
  /** The `next` cursor of the previous page. No cursor leads outside the table, routing key or prefix. */
  after?: string | undefined;
  /** From 1 to 1,000 rows. The default is 100. */
  limit?: number | undefined;
}

export interface Page<K, R> {
  rows: { key: K; value: R }[];
  /** Present exactly if more rows follow. */
  next?: string | undefined;
}

/** The rows of a table under the call's routing key. Reading a row that no longer fits its schema traps. */
export interface TableReader<K, R> {
  /** Returns a copy of the row. To change the row, `put` it. */
  get(key: K): R | undefined;
  /** Yields rows lazily, in key order. A loop may change the current row, but may not see its changes to later rows. */
  entries(options?: RangeOptions<K>): Generator<{ key: K; value: R }, void>;
  /** Returns a page, which ends early at 64 KiB. An invalid `after` or `limit` rejects with `INVALID_ARGUMENTS`. */
  page(options?: PageOptions<K>): Page<K, R>;
}

export interface TableWriter<K, R, I = R> extends TableReader<K, R> {
  /** Inserts or replaces a row. Traps if the key or row violates its schema. */
  put(key: K, row: I): void;
  /** Does nothing if the row does not exist. */
  delete(key: K): void;
}

/** What a call may access. */
export interface Scope {
  /** The encoded routing key. */
  route: Binary;
  writable: boolean;
  /** The key that this call encoded last, unless `lastTable` is undefined. */
  lastTable?: CompiledTable | undefined;
  lastKey?: unknown;
  lastStoreKey?: Uint8Array | undefined;
}

/** Greater than the tag of every key part. */
const AFTER_ALL_PARTS = "\xff";
/** Large rows end a page early, so fetching a whole page at once could waste much fuel. */
const PAGE_BATCH_ROWS_MAX = 128;

const KEY_CHANGED =
  "a key's schema cannot change the key, as .trim(), .toLowerCase() or a default would; " +
  "normalize the method's argument instead";

function sameKey(a: unknown, b: unknown): boolean {
  return Array.isArray(a) && Array.isArray(b) ? a.every((part, at) => part === b[at]) : a === b;
}

function parseRow(bytes: Uint8Array): unknown {
  return JSON.parse(isShortAscii(bytes) ? fromBytes(bytes) : fromUtf8(fromBytes(bytes)));
}

export function compileTable(name: string, { key, row }: Table, codecs: Codecs) {
  const keyJson = codecs.stored(key).json;
  const keys = new KeyCodec(keyJson, codecs);
  if (rewrites(key, false)) throw new Error(KEY_CHANGED);
  return { name, tag: ROW + text(name), keyJson, keys, validateKey: validator(key), row: codecs.stored(row) };
}

export type CompiledTable = ReturnType<typeof compileTable>;

export class TableAccess implements TableWriter<unknown, unknown> {
  constructor(
    private readonly table: CompiledTable,
    private readonly store: Store,
    private readonly scope: Scope,
  ) {}

  get(key: unknown): unknown {
    const storeKey = this.storeKey(key);
    const value = this.store.raw.get(storeKey);
    try {
      return value ? this.table.row.decode(parseRow(value)) : undefined;
    } catch (error) {
      throw this.outdated(storeKey, error);
    }
  }

  put(key: unknown, row: unknown): void {
    this.requireWritable();
    if (this.table.validateKey !== unchanged) this.validateKey(key);
    const storeKey = this.storeKey(key);
    try {
      this.store.raw.put(storeKey, toBytes(this.table.row.write(row)));
    } catch (error) {
      throw invalid(this.describe(storeKey), error);
    }
  }

  delete(key: unknown): void {
    this.requireWritable();
    this.store.raw.delete(this.storeKey(key));
  }

  *entries(options: RangeOptions<unknown> = {}): Generator<{ key: unknown; value: unknown }, void> {
    const baseBytes = this.base().length;
    for (const pairs of this.scan(options)) for (const pair of pairs) yield this.decode(pair, baseBytes);
  }

  page(options: PageOptions<unknown> = {}): Page<unknown, unknown> {
    const { after, limit = PAGE_ROWS_DEFAULT } = options;
    if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_ROWS_MAX) {
      throw invalidArguments(new Mismatch(`expected an integer from 1 to ${PAGE_ROWS_MAX}`, ["limit"]));
    }
    const baseBytes = this.base().length;
    const cursor = parseBase64(after);
    if (after !== undefined && (cursor === undefined || baseBytes + cursor.length > KEY_BYTES_MAX)) {
      throw invalidArguments(new Mismatch("expected the `next` cursor of a page", ["after"]));
    }
    const rows = [];
    let last: Pair | undefined;
    let valueBytes = 0;
    for (const pairs of this.scan(options, cursor, Math.min(limit + 1, PAGE_BATCH_ROWS_MAX))) {
      for (const pair of pairs) {
        valueBytes += pair.value.length;
        if (last && (rows.length === limit || valueBytes > PAGE_VALUE_BYTES_MAX)) {
          return { rows, next: btoa(fromBytes(last.key).slice(baseBytes)) };
        }
        rows.push(this.decode(pair, baseBytes));
        last = pair;
      }
    }
    return { rows };
  }

  private base(): Binary {
    return ROUTES + this.scope.route + this.table.tag;
  }

  private scan({ prefix = [], reverse = false }: RangeOptions<unknown>, cursor?: Binary, batch?: number) {
    let start;
    try {
      start = this.base() + this.table.keys.encodePrefix(prefix);
    } catch (error) {
      throw invalid(`prefix for table ${this.table.name}`, error);
    }
    let end = start + AFTER_ALL_PARTS;
    if (cursor !== undefined) {
      const key = this.base() + cursor;
      if (reverse && key < end) end = key;
      if (!reverse && key >= start) start = successor(key);
    }
    return this.store.batches(start, end, reverse, batch);
  }

  private validateKey(key: unknown): void {
    try {
      const valid = this.table.validateKey(key);
      // The build cannot recognize every normalization.
      if (valid !== key && !sameKey(valid, key)) throw new Mismatch(KEY_CHANGED);
    } catch (error) {
      throw invalid(`key for table ${this.table.name}`, error);
    }
  }

  /** Remembers the last key, because methods often write the row that they have just read. Tuples are mutable. */
  private storeKey(key: unknown): Uint8Array {
    const { scope, table } = this;
    const isLast = scope.lastTable === table && scope.lastKey === key && typeof key !== "object";
    if (isLast && scope.lastStoreKey) return scope.lastStoreKey;
    try {
      scope.lastStoreKey = toBytes(this.base() + table.keys.encode(key));
    } catch (error) {
      throw invalid(`key for table ${table.name}`, error);
    }
    scope.lastTable = table;
    scope.lastKey = key;
    return scope.lastStoreKey;
  }

  private decode(pair: Pair, baseBytes: number) {
    const { keys, row } = this.table;
    const key = fromBytes(pair.key).slice(baseBytes);
    try {
      return { key: keys.decode(key), value: row.decode(parseRow(pair.value)) };
    } catch (error) {
      throw this.outdated(pair.key, error);
    }
  }

  private requireWritable(): void {
    if (!this.scope.writable) throw new TypeError(`a query cannot change table ${this.table.name}; use a command`);
  }

  private describe(storeKey: Uint8Array): string {
    const key = fromBytes(storeKey).slice(this.base().length);
    return `row ${this.table.keys.show(key)} of table ${this.table.name}`;
  }

  private outdated(storeKey: Uint8Array, error: unknown): Error {
    return new TypeError(
      `the stored ${this.describe(storeKey)} does not fit its schema (${String(error)}); ` +
        "give new fields a default, or increase stateVersion and convert the table in migrate()",
    );
  }
}
