import { type Binary, fromBytes, fromUtf8, isShortAscii, toBytes } from "./binary.ts";
import type { Codecs } from "./codecs.ts";
import { invalid, Mismatch } from "./errors.ts";
import type { Pair, Store } from "./host.ts";
import type { Index } from "./index-definitions.ts";
import type { IndexState } from "./index-state.ts";
import { KeyCodec, ROUTES, ROW, text } from "./keys.ts";
import { type Page, type PageOptions, type RangeOptions, readPage, type Rows, scanRange } from "./scans.ts";
import { type Output, rewrites, type Schema, unchanged, validator } from "./schema.ts";

/** The declaration of a table. Methods reach its rows through `ctx.db`. */
export interface Table<K extends Schema = Schema, R extends Schema = Schema, I = Record<string, Index>> {
  readonly key: K;
  readonly row: R;
  readonly options?: TableOptions<I> | undefined;
}

export interface TableOptions<I> {
  /** At most 8, by name. Each lists 1 to 8 fields of the row, which are strings, integers, booleans or times. */
  readonly indexes?: I;
}

type Indexable = string | number | bigint | boolean | Date | null | undefined;
type IndexableField<R> = R extends object
  ? { [N in keyof R]-?: R[N] extends Indexable ? N : never }[keyof R] & string
  : never;

/** Declares a table. A key is a string, an integer, or a tuple of these. Strings are ordered by their UTF-8 bytes. */
export function table<
  K extends Schema,
  R extends Schema,
  const I extends Record<string, Index<IndexableField<Output<R>>>> = Record<string, never>,
>(key: K, row: R, options?: TableOptions<I>): Table<K, R, NoInfer<I>> {
  return options === undefined ? { key, row } : { key, row, options };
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
  /**
   * Inserts or replaces a row. Traps if the key or row violates its schema. If an index cannot hold the row, it changes
   * nothing, and throws a Rejection with the code `DUPLICATE` or `INDEX_KEY_TOO_LONG`.
   */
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
  /** Undefined until this call uses an index. */
  indexState?: IndexState | undefined;
}

const KEY_CHANGED =
  "a key's schema cannot change the key, as .trim(), .toLowerCase() or a default would; " +
  "normalize the method's argument instead";

function sameKey(a: unknown, b: unknown): boolean {
  return Array.isArray(a) && Array.isArray(b) ? a.every((part, at) => part === b[at]) : a === b;
}

export function parseRow(bytes: Uint8Array): unknown {
  return JSON.parse(isShortAscii(bytes) ? fromBytes(bytes) : fromUtf8(fromBytes(bytes)));
}

export function compileTable(name: string, { key, row }: Table, codecs: Codecs) {
  const keyJson = codecs.stored(key).json;
  const keys = new KeyCodec(keyJson, codecs);
  if (rewrites(key, false)) throw new Error(KEY_CHANGED);
  const [subject, tag] = [`table ${name}`, ROW + text(name)];
  return { name, subject, tag, keyJson, keys, validateKey: validator(key), row: codecs.stored(row) };
}

export type CompiledTable = ReturnType<typeof compileTable>;

export class TableAccess implements TableWriter<unknown, unknown>, Rows<Pair> {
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
    const base = this.base();
    const baseBytes = base.length;
    for (const pairs of this.scan(base, options)) for (const pair of pairs) yield this.decode(pair, baseBytes);
  }

  page(options: PageOptions<unknown> = {}): Page<unknown, unknown> {
    return readPage(this, this.base(), options);
  }

  /** The common prefix of the rows' store keys. */
  base(): Binary {
    return ROUTES + this.scope.route + this.table.tag;
  }

  scan(base: Binary, options: RangeOptions<unknown>, cursor?: Binary, batch?: number): Iterable<Pair[]> {
    return scanRange(this.store, this.table, base, options, cursor, batch);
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

  decode(pair: Pair, baseBytes: number): { key: unknown; value: unknown } {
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
