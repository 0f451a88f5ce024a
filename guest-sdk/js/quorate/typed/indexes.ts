// Lookups in the indexes of a table, and their maintenance when its rows change. The toolchain requests the upgrade
// timer for an SDK that has this file.

import { type Binary, fromBytes, toBytes } from "./binary.ts";
import type { Cursors } from "./cursors.ts";
import { excerpt, invalid, Mismatch, Rejection } from "./errors.ts";
import { type Host, KEY_BYTES_MAX, type Pair, Store, type TextStore } from "./host.ts";
import { type CompiledIndex, entryKey, indexBase, readFields, violationKey } from "./index-definitions.ts";
import type { IndexStates } from "./index-state.ts";
import { AFTER_ALL_PARTS, ROUTES, VIOLATION } from "./keys.ts";
import { type Page, type PageOptions, type RangeOptions, readPage, type Rows, scanRange } from "./scans.ts";
import { BuiltIn } from "./schema.ts";
import { type CompiledTable, type RowWriter, type Scope, TableAccess } from "./tables.ts";

/**
 * The rows of a table, ordered by the values `V` of an index's fields, and then by key. It omits rows in which one of
 * these fields is absent or null. A lookup rejects with `INDEX_BUILDING` or `INDEX_VIOLATED` if rows could be missing.
 */
export interface IndexReader<V, K, R> {
  /** Yields rows lazily. A loop may change or delete any row, and gets each row at most once. */
  entries(options?: RangeOptions<V>): Generator<{ key: K; value: R }, void>;
  /** Returns a page, which ends early at 64 KiB. An invalid `after` or `limit` rejects with `INVALID_ARGUMENTS`. */
  page(options?: PageOptions<V>): Page<K, R>;
}

export interface UniqueIndexReader<V, K, R> extends IndexReader<V, K, R> {
  /** Returns the row that has these values, with its key. A single value needs no brackets. */
  get(values: Readonly<V> | (V extends readonly [infer Only] ? Only : never)): { key: K; value: R } | undefined;
}

function rejectionData(...fields: string[]): BuiltIn {
  const properties = Object.fromEntries(fields.map((name) => [name, { type: "string" }]));
  return new BuiltIn(() => ({ type: "object", properties, required: fields }));
}

const INDEX_DATA = rejectionData("table", "index");

/** The codes that a plugin has if it declares an index. */
export const INDEX_REJECTIONS = {
  DUPLICATE: { description: "Another row has the same values in a unique index.", data: INDEX_DATA },
  INDEX_KEY_TOO_LONG: { description: "The row's values are too long for an index.", data: INDEX_DATA },
  INDEX_BUILDING: { description: "The index is still being built. Try again later.", data: INDEX_DATA },
  INDEX_VIOLATED: {
    description: "A row that is older than the index is a duplicate, or its values are too long.",
    data: rejectionData("table", "index", "key"),
  },
};

function reject(code: keyof typeof INDEX_REJECTIONS, index: CompiledIndex, message: string, key?: string): never {
  throw new Rejection(code, message, { table: index.table.name, index: index.name, ...(key && { key }) });
}

/** Writes the rows of an indexed table, and also updates their entries. */
class IndexingWriter implements RowWriter {
  constructor(
    private readonly table: CompiledTable,
    private readonly indexes: readonly CompiledIndex[],
    private readonly store: Store,
    private readonly text: TextStore,
    private readonly states: IndexStates,
    private readonly scope: Scope,
  ) {}

  put(storeKey: Uint8Array, row: string): void {
    const { scope, states } = this;
    this.reindex(storeKey, row);
    this.text.put(storeKey, row);
    if (scope.indexState === states.absent) states.write((scope.indexState = states.complete));
  }

  delete(storeKey: Uint8Array): void {
    this.reindex(storeKey, undefined);
    this.store.raw.delete(storeKey);
  }

  /** Checks all indexes before it writes, because the method may catch the rejection. */
  private reindex(storeKey: Uint8Array, row: string | undefined): void {
    const { indexes, scope, states, store } = this;
    const { route } = scope;
    const state = (scope.indexState ??= states.read());
    const key = fromBytes(storeKey).slice(ROUTES.length + route.length + this.table.tag.length);
    const stored = this.text.get(storeKey);
    const oldRow = stored ? readFields(stored) : undefined;
    const newRow = row === undefined ? undefined : readFields(row);
    const removed: Binary[] = [];
    const added: Binary[] = [];
    for (let at = 0, index; (index = indexes[at]); at++) {
      if (states.status(state, index, route) === "waiting") continue;
      const base = indexBase(index, route);
      const [before, after] = [entryKey(index, base, key, oldRow), entryKey(index, base, key, newRow)];
      if (before === after) {
        if (!index.isUnique || after === undefined || after.length > KEY_BYTES_MAX) continue;
        if (store.get(after) !== undefined) continue;
        removed.push(violationKey(base, key));
        added.push(after);
        continue;
      }
      if (after !== undefined) added.push(this.checked(index, after, key));
      if (before !== undefined) {
        const isOwn = before.length <= KEY_BYTES_MAX && (!index.isUnique || store.get(before) === key);
        removed.push(isOwn ? before : violationKey(base, key));
      }
    }
    for (let at = 0, entry; (entry = removed[at]); at++) store.delete(entry);
    for (let at = 0, entry; (entry = added[at]); at++) store.put(entry, key);
  }

  private checked(index: CompiledIndex, entry: Binary, key: Binary): Binary {
    if (entry.length > KEY_BYTES_MAX) {
      reject("INDEX_KEY_TOO_LONG", index, `the row's entry in ${index.subject} would exceed ${KEY_BYTES_MAX} bytes`);
    }
    if (index.isUnique && (this.store.get(entry) ?? key) !== key) {
      reject("DUPLICATE", index, `another row has the same values in the unique ${index.subject}`);
    }
    return entry;
  }
}

/** The store key of an entry, with the value and the store key of its row. */
interface Found extends Pair {
  rowKey: Uint8Array;
}

class IndexAccess implements UniqueIndexReader<unknown, unknown, unknown>, Rows<Found> {
  constructor(
    private readonly index: CompiledIndex,
    private readonly rows: TableAccess,
    private readonly store: Store,
    private readonly text: TextStore,
    private readonly states: IndexStates,
    private readonly scope: Scope,
  ) {}

  get(values: unknown): { key: unknown; value: unknown } | undefined {
    const { index } = this;
    if (!index.isUnique) throw new TypeError(`${index.subject} is not unique; use entries() or page()`);
    const base = indexBase(index, this.scope.route);
    const parts = Array.isArray(values) ? values : [values];
    let entry;
    try {
      if (parts.length !== index.fields.length) throw new Mismatch("expected one value for each field");
      entry = base + index.keys.encodePrefix(parts);
    } catch (error) {
      throw invalid(`values for ${index.subject}`, error);
    }
    this.requireUsable(base);
    const key = entry.length > KEY_BYTES_MAX ? undefined : this.store.get(entry);
    if (key === undefined) return undefined;
    const rowBase = this.rows.base();
    const rowKey = toBytes(rowBase + key);
    const value = this.store.raw.get(rowKey);
    return value ? this.rows.decode({ key: rowKey, value }, rowBase.length) : undefined;
  }

  *entries(options: RangeOptions<unknown> = {}): Generator<{ key: unknown; value: unknown }, void> {
    const { index, scope } = this;
    const base = indexBase(index, scope.route);
    const rowBaseBytes = this.rows.base().length;
    const seen = new Set<Binary>();
    for (const [found] of this.scan(base, options)) {
      if (scope.writable) {
        // The loop may have moved the row ahead, or changed it since its entry was fetched.
        const key = fromBytes(found.rowKey).slice(rowBaseBytes);
        if (seen.has(key)) continue;
        if (entryKey(index, base, key, readFields(this.text.decode(found.value))) !== fromBytes(found.key)) continue;
        seen.add(key);
      }
      yield this.decode(found);
    }
  }

  page(options: PageOptions<unknown> = {}): Page<unknown, unknown> {
    return readPage(this, this.index, indexBase(this.index, this.scope.route), options);
  }

  /** Yields one row at a time, so that it reads none that the caller has changed since, or does not need. */
  *scan(base: Binary, options: RangeOptions<unknown>, cursors?: Cursors, batch?: number): Generator<[Found], void> {
    const batches = scanRange(this.store, this.index, base, options, cursors, batch);
    this.requireUsable(base);
    const rowBase = this.rows.base();
    for (const entries of batches) {
      for (const entry of entries) {
        const rowKey = toBytes(rowBase + fromBytes(entry.value));
        const value = this.store.raw.get(rowKey);
        if (value) yield [{ key: entry.key, value, rowKey }];
      }
    }
  }

  decode({ rowKey, value }: Found): { key: unknown; value: unknown } {
    return this.rows.decode({ key: rowKey, value }, this.rows.base().length);
  }

  private requireUsable(base: Binary): void {
    const { index, scope, states } = this;
    if (states.status((scope.indexState ??= states.read()), index, scope.route) !== "built") {
      reject("INDEX_BUILDING", index, `${index.subject} is still being built; try again later`);
    }
    const start = base + VIOLATION;
    const violation = this.store.raw.scan(toBytes(start), toBytes(start + AFTER_ALL_PARTS), 1, false)[0];
    if (!violation) return;
    const key = index.table.keys.json(fromBytes(violation.value));
    const problem = `row ${excerpt(key)} is a duplicate, or its values are too long`;
    reject("INDEX_VIOLATED", index, `${index.subject} is violated: ${problem}; change or delete the row`, key);
  }
}

/** Returns the `ctx.db` member of a table that has indexes. */
export function indexedTable(
  table: CompiledTable,
  indexes: readonly CompiledIndex[],
  host: Host,
  states: IndexStates,
  scope: Scope,
) {
  const [store, { text }] = [new Store(host.store), host];
  const rows = new TableAccess(table, host, scope, new IndexingWriter(table, indexes, store, text, states, scope));
  // A separate object, so that an index can have the name of a private member of `TableAccess`.
  return {
    ...Object.fromEntries(
      indexes.map((index) => [index.name, new IndexAccess(index, rows, store, text, states, scope)]),
    ),
    get: rows.get.bind(rows),
    put: rows.put.bind(rows),
    delete: rows.delete.bind(rows),
    entries: rows.entries.bind(rows),
    page: rows.page.bind(rows),
  };
}
