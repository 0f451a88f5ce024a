import { type Binary, fromBytes, fromUtf8, NO_BYTES, toBytes, u32 } from "./binary.ts";
import type { Codecs } from "./codecs.ts";
import type { Cursors } from "./cursors.ts";
import { invalid, Mismatch } from "./errors.ts";
import { reviver } from "./generators.ts";
import { type Host, type Pair, Store } from "./host.ts";
import type { Index } from "./index-definitions.ts";
import type { IndexState } from "./index-state.ts";
import type { JsonSchema } from "./json-schema.ts";
import { EMPTY_ROUTE, KeyCodec, ROUTES, ROW, SMALL_INTEGER, text } from "./keys.ts";
import { type CheckedRows, lazyPage } from "./lazy-pages.ts";
import { rowShape } from "./row-shapes.ts";
import { keyRange, type Page, type PageOptions, type RangeOptions, readPage, type Rows, scanRange } from "./scans.ts";
import { type Output, rewrites, type Schema, unchanged } from "./schema.ts";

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

/** Explains why a row has no text: throws if it is not UTF-8, and otherwise returns the empty string. */
function damaged(row: Uint8Array): string {
  return fromUtf8(fromBytes(row));
}

/** Where a table's changes go. */
export interface RowWriter {
  put(storeKey: Uint8Array, row: string): void;
  delete(storeKey: Uint8Array): void;
}

/** `entries` decodes whole batches, so the first is small in case the loop ends early. Each doubles the last. */
const FIRST_BATCH_ROWS = 8;
const BATCH_ROWS_MAX = 128;

/** Returns undefined if the table has no shape. Reading checks a key's type, but does not validate it. */
function checkedRows(
  { key, row }: Table,
  keys: KeyCodec,
  rowJson: JsonSchema,
  codecs: Codecs,
): CheckedRows | undefined {
  const form = codecs.validatedForm(row, rowJson);
  const shape = form && keys.forms && rowShape(keys.forms, form);
  if (!shape) return undefined;
  const revive = reviver(form);
  return { key, row, shape, decode: (json) => revive(JSON.parse(json)) as ReturnType<CheckedRows["decode"]> };
}

/** A store key in which only the last four bytes depend on the row's key, which spares encoding it. */
function smallKeyOf(tag: Binary) {
  const bytes = toBytes(ROUTES + EMPTY_ROUTE + tag + SMALL_INTEGER + u32(0));
  return { bytes, end: new DataView(bytes.buffer, bytes.length - Uint32Array.BYTES_PER_ELEMENT) };
}

export function compileTable(name: string, table: Table, codecs: Codecs) {
  const { json: keyJson, decode: decodeKey } = codecs.stored(table.key);
  const keys = new KeyCodec(keyJson, codecs);
  if (rewrites(table.key, false)) throw new Error(KEY_CHANGED);
  const [subject, tag] = [`table ${name}`, ROW + text(name)];
  const [validateKey, row] = [codecs.keyValidator(table.key, keyJson), codecs.stored(table.row)];
  const smallKey = keys.isInteger ? smallKeyOf(tag) : undefined;
  const checked = checkedRows(table, keys, row.json, codecs);
  const cursorParts = keys.types;
  return { name, subject, tag, keyJson, keys, cursorParts, decodeKey, smallKey, validateKey, row, checked };
}

export type CompiledTable = ReturnType<typeof compileTable>;

export class TableAccess implements TableWriter<unknown, unknown>, Rows<Pair> {
  private readonly store;
  private readonly text;

  constructor(
    private readonly table: CompiledTable,
    { store, text }: Pick<Host, "store" | "text">,
    private readonly scope: Scope,
    private readonly writer: RowWriter = { put: text.put, delete: (key) => store.delete(key) },
  ) {
    this.store = new Store(store);
    this.text = text;
  }

  get(key: unknown): unknown {
    const json = this.text.get(this.storeKey(key));
    if (json === undefined || json === null) return undefined;
    try {
      return this.table.row.decode(JSON.parse(json || damaged(this.store.raw.get(this.storeKey(key)) ?? NO_BYTES)));
    } catch (error) {
      throw this.outdated(this.storeKey(key), error);
    }
  }

  put(key: unknown, row: unknown): void {
    if (!this.scope.writable) this.refuseChange();
    if (this.table.validateKey !== unchanged) this.validateKey(key);
    let json;
    try {
      json = this.table.row.write(row);
    } catch (error) {
      throw invalid(this.describe(this.storeKey(key)), error);
    }
    this.writer.put(this.storeKey(key), json);
  }

  delete(key: unknown): void {
    if (!this.scope.writable) this.refuseChange();
    this.writer.delete(this.storeKey(key));
  }

  *entries(options: RangeOptions<unknown> = {}): Generator<{ key: unknown; value: unknown }, void> {
    const base = this.base();
    const baseBytes = base.length;
    // The loop may change the options.
    const bounds = keyRange(this.store, this.table, base, options);
    const { reverse = false } = options;
    for (let limit = FIRST_BATCH_ROWS; ; limit = Math.min(2 * limit, BATCH_ROWS_MAX)) {
      const batch = this.checkedScan(bounds, limit, reverse, baseBytes);
      if (!batch) break;
      const rows = batch.table.decode(batch.rows);
      const last = rows.at(-1);
      if (!last) return;
      // Scans again even if no rows followed, because the loop may add some.
      const key = base + this.table.keys.encode(last.key);
      if (reverse) bounds[1] = key;
      else bounds[0] = this.store.after(key);
      yield* rows;
    }
    for (const pairs of this.store.batches(...bounds, reverse)) {
      for (const pair of pairs) yield this.decode(pair, baseBytes);
    }
  }

  page(options: PageOptions<unknown> = {}): Page<unknown, unknown> {
    return readPage(this, this.table, this.base(), options);
  }

  /** The common prefix of the rows' store keys. */
  base(): Binary {
    return ROUTES + this.scope.route + this.table.tag;
  }

  scan(base: Binary, options: RangeOptions<unknown>, cursors?: Cursors, batch?: number): Iterable<Pair[]> {
    return scanRange(this.store, this.table, base, options, cursors, batch);
  }

  checkedPage(base: Binary, options: RangeOptions<unknown>, cursors: Cursors | undefined, limit: number) {
    if (!this.table.checked) return undefined;
    const bounds = keyRange(this.store, this.table, base, options, cursors);
    const page = this.checkedScan(bounds, limit, options.reverse ?? false, base.length);
    const next = page?.next ? btoa(fromBytes(page.next).slice(base.length)) : undefined;
    return page && lazyPage(page.table, page.rows, next);
  }

  /** Returns undefined unless the host has checked the rows. */
  private checkedScan([start, end]: [Binary, Binary], limit: number, reverse: boolean, baseBytes: number) {
    const table = this.table.checked;
    const page =
      table && start < end && this.text.scan(toBytes(start), toBytes(end), limit, reverse, baseBytes, table.shape);
    return page ? { table, rows: page.rows, next: page.next } : undefined;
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

  /** The next call may overwrite the result, so use it before any of the plugin's code runs. */
  private storeKey(key: unknown): Uint8Array {
    const { scope, table } = this;
    const { smallKey } = table;
    if (smallKey && typeof key === "number" && key >>> 0 === key && scope.route === EMPTY_ROUTE) {
      smallKey.end.setUint32(0, key);
      return smallKey.bytes;
    }
    // Methods often write the row that they have just read. Tuples are mutable.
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
    let key: unknown;
    try {
      key = keys.decode(fromBytes(pair.key).slice(baseBytes));
      return { key, value: row.decode(JSON.parse(this.text.decode(pair.value) || damaged(pair.value))) };
    } catch (error) {
      throw key === undefined ? this.outdatedKey(pair.key, error) : this.outdated(pair.key, error);
    }
  }

  private refuseChange(): never {
    throw new TypeError(`a query cannot change table ${this.table.name}; use a command`);
  }

  private describe(storeKey: Uint8Array): string {
    const key = fromBytes(storeKey).slice(this.base().length);
    return `row ${this.table.keys.show(key)} of table ${this.table.name}`;
  }

  private outdatedKey(storeKey: Uint8Array, error: unknown): Error {
    return new TypeError(
      `the key of the stored ${this.describe(storeKey)} does not fit its schema (${String(error)}); ` +
        "increase stateVersion, and call ctx.move() with the old key's schema in migrate()",
    );
  }

  private outdated(storeKey: Uint8Array, error: unknown): Error {
    return new TypeError(
      `the stored ${this.describe(storeKey)} does not fit its schema (${String(error)}); ` +
        "give new fields a default, or increase stateVersion and convert the table in migrate()",
    );
  }
}
