// The command `$import`, which loads rows into a table. `docs/reference/typed.md` specifies it.

import { toBytes, toUtf8 } from "./binary.ts";
import { access } from "./contexts.ts";
import { invalidArguments, Mismatch, Rejection, within } from "./errors.ts";
import { type Host, Store } from "./host.ts";
import { IndexStates } from "./index-state.ts";
import { encodePosition, ROUTING_KEY_BYTES_MAX } from "./keys.ts";
import type { Plugin, PluginTable } from "./plugin.ts";
import type { Scope, TableWriter } from "./tables.ts";

/** What happened to a row, or why it was refused. */
type Verdict = string | { code: string; message: string; data: unknown };

/** Carries the verdicts of a dry run. As a rejection, it makes the host undo the command. */
export class DryRun extends Rejection {}

export function importRows(plugin: Plugin, host: Host, isRouted: boolean, args: Record<string, unknown>): Verdict[] {
  const { table: name, rows, replace, dryRun } = args;
  const hasFlags = typeof replace === "boolean" && typeof dryRun === "boolean";
  if (typeof name !== "string" || !Array.isArray(rows) || !hasFlags || Object.keys(args).length !== 4) {
    throw new Mismatch("expected `table`, `rows`, `replace` and `dryRun`");
  }
  const table = plugin.tables.get(name);
  if (!table) throw new Mismatch("the plugin has no such table", ["table"]);
  const scope: Scope = { route: "", writable: true };
  const writer = access(table, host, new IndexStates(new Store(host.store), plugin.indexes), scope);
  const verdicts = rows.map((row: unknown): Verdict => {
    const [route, key, value] = parts(row);
    const position = host.range.positionOf(route);
    if (isRouted && !host.range.owns(position)) return "elsewhere";
    scope.route = encodePosition(position);
    scope.lastTable = undefined;
    try {
      return storeRow(table, writer, key, value, replace);
    } catch (error) {
      const rejection = invalidArguments(error);
      if (!(rejection instanceof Rejection)) throw error;
      return { code: rejection.code, message: rejection.message, data: rejection.data };
    }
  });
  if (dryRun) throw new DryRun("DRY_RUN", "nothing was changed", verdicts);
  return verdicts;
}

function parts(row: unknown): [route: Uint8Array, key: unknown, value: unknown] {
  if (Array.isArray(row) && row.length === 3 && typeof row[0] === "string" && row[0].isWellFormed()) {
    const route = toBytes(toUtf8(row[0]));
    if (route.length <= ROUTING_KEY_BYTES_MAX) return [route, row[1], row[2]];
  }
  throw new Mismatch("expected [ROUTING_KEY, KEY, ROW]", ["rows"]);
}

function decode(field: string, convert: (json: unknown) => unknown, json: unknown): unknown {
  try {
    return convert(json);
  } catch (error) {
    throw within(field, error);
  }
}

/** Compares JSON texts, except for the order of their maps' keys. */
function isSame(first: string, second: string): boolean {
  const sort = (_: string, value: unknown): unknown =>
    typeof value === "object" && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  const sorted = (json: string): string => JSON.stringify(JSON.parse(json, sort));
  return first === second || (first.length === second.length && sorted(first) === sorted(second));
}

function storeRow(
  table: PluginTable,
  writer: TableWriter<unknown, unknown>,
  keyJson: unknown,
  rowJson: unknown,
  replace: boolean,
): string {
  const key = decode("key", table.decodeKey, keyJson);
  const row = decode("value", table.row.decode, rowJson);
  let verdict = "replaced";
  try {
    const old = writer.get(key);
    if (old === undefined) verdict = "added";
    else if (isSame(table.row.write(old), table.row.write(row))) return "unchanged";
  } catch {
    // The stored row no longer fits its schema, and so differs.
  }
  if (verdict === "replaced" && !replace) return "kept";
  writer.put(key, row);
  return verdict;
}
