// Pages whose rows the host has checked. They are decoded on first use, so a method that returns such a page unchanged
// only copies its text.

import type { Splice } from "./generators.ts";
import type { Page } from "./scans.ts";
import type { Schema } from "./schema.ts";

interface Schemas {
  key: Schema;
  row: Schema;
}

type Rows = Page<unknown, unknown>["rows"];

/** The rows of a table that has a shape. */
export interface CheckedRows extends Schemas {
  shape: string;
  /** Decodes the rows from `store-text.scan`. It cannot fail. */
  decode: (text: string) => Rows;
}

/** The getter of `rows`. The page itself is a plain object, so that it can be spread, cloned and compared. */
interface RowsGetter {
  (): Rows;
  /** Set until the rows are read or replaced. */
  unread?: { page: object; table: Schemas; text: string } | undefined;
}

/** A hidden data property. Without one, a sealed page would count as frozen. */
const THAWED = Symbol();

export function lazyPage(table: CheckedRows, text: string, next: string | undefined): Page<unknown, unknown> {
  const page = Object.defineProperty({}, THAWED, { writable: true });
  let rows: Rows;
  const keep = (value: Rows) => {
    get.unread = undefined;
    return (rows = value);
  };
  const get: RowsGetter = () => (get.unread ? keep(table.decode(text)) : rows);
  get.unread = { page, table, text };
  // As with a plain property, this fails for a frozen page, and does not change a prototype.
  function set(this: object, value: Rows): void {
    if (this === page && !Object.isFrozen(page)) keep(value);
    else Object.defineProperty(this, "rows", { value, writable: true, enumerable: true, configurable: true });
  }
  Object.defineProperty(page, "rows", { get, set, enumerable: true, configurable: true });
  return (next === undefined ? page : Object.assign(page, { next })) as Page<unknown, unknown>;
}

/** Returns the function that writes unread pages, if the schema of a result is that of a page of `declared`. */
export function spliceOf(declared: Schemas | undefined): Splice | undefined {
  if (!declared) return undefined;
  return (page) => {
    // This comes first, because a getter could change the rows.
    const { next } = page as { next?: unknown };
    // eslint-disable-next-line @typescript-eslint/unbound-method -- The getter is not called.
    const { unread } = (Object.getOwnPropertyDescriptor(page, "rows")?.get ?? {}) as RowsGetter;
    // A proxy has its target's getter, but may filter the rows.
    if (!unread || unread.page !== page) return undefined;
    if (unread.table.key !== declared.key || unread.table.row !== declared.row) return undefined;
    if (next === undefined) return `{"rows":${unread.text}}`;
    return typeof next === "string" && next.isWellFormed()
      ? `{"rows":${unread.text},"next":${JSON.stringify(next)}}`
      : undefined;
  };
}
