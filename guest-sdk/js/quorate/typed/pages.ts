// The schemas and limits of pages.

import type { Page } from "./scans.ts";
import { BuiltIn, type Output, type Schema } from "./schema.ts";
import type { Table } from "./tables.ts";

export const PAGE_ROWS_DEFAULT = 100;
export const PAGE_ROWS_MAX = 1000;
export const PAGE_VALUE_BYTES_MAX = 64 * 1024;

const AFTER = { type: "string", description: "The `next` cursor of the previous page." };
const LIMIT = { type: "integer", minimum: 1, maximum: PAGE_ROWS_MAX, description: "The maximum number of rows." };
const NEXT = { type: "string", description: "The cursor of the next page, if more rows follow." };

/** The arguments of a table's `page`. Spread them to add your own: `{ ...pageArgs, show: z.string() }`. */
export const pageArgs = {
  after: new BuiltIn<string | undefined>(() => AFTER, true),
  limit: new BuiltIn<number | undefined>(() => LIMIT, true),
};

/** The schema of a page of `table`. */
export function page<K extends Schema, R extends Schema>(table: Table<K, R>): BuiltIn<Page<Output<K>, Output<R>>> {
  return new BuiltIn((schemas) => {
    const items = schemas.of({ key: table.key, value: table.row }, "output");
    const json = { type: "object", properties: { rows: { type: "array", items }, next: NEXT }, required: ["rows"] };
    schemas.pages.set(json, table);
    return json;
  });
}
