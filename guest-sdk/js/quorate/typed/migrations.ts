// The context of a migration.

import { type Binary, fromBytes, toBytes, toUtf8 } from "./binary.ts";
import { access, environment, tables, undeclared } from "./contexts.ts";
import { type Host, prefixEnd, Store } from "./host.ts";
import { IndexStates } from "./index-state.ts";
import { AFTER_ALL_PARTS, decodeRoute, DUE_INDEX, encodeRoute, ENTRY, ROUTES, ROW, text, textEnd } from "./keys.ts";
import type { Plugin } from "./plugin.ts";
import type { Schema } from "./schema.ts";
import { compileTable, type Table, TableAccess } from "./tables.ts";
import type { MigrationStore } from "./types.ts";

/** The name of a temporary table. No declared table has it, and it makes no store key longer. */
const ASIDE = "";

export function migrationStore(store: Store): MigrationStore {
  const binary = (value: Uint8Array | string): Binary => (typeof value === "string" ? toUtf8(value) : fromBytes(value));
  return {
    get(key) {
      const value = store.get(binary(key));
      return value === undefined ? undefined : toBytes(value);
    },
    put: (key, value) => store.put(binary(key), binary(value)),
    delete: (key) => store.delete(binary(key)),
    *prefix(prefix) {
      const start = binary(prefix);
      // A loop that adopts every key must not meet the rows that it has written.
      yield* store.scan(start, start ? prefixEnd(start) : "\xfe");
      if (!start) yield* store.scan("\xff", null);
    },
  };
}

export function migrationContext(plugin: Plugin, host: Host) {
  const store = new Store(host.store);
  const states = new IndexStates(store, plugin.indexes);
  const scope = (routingKey: string) => ({ route: encodeRoute(host.range, routingKey), writable: true });
  const under = (routingKey: string) => tables(plugin, host, states, scope(routingKey));

  function* routingKeys() {
    let key = store.firstKey(ROUTES, DUE_INDEX);
    while (key) {
      const route = key.slice(ROUTES.length, textEnd(key, ROUTES.length));
      // A route can have only the entries of a dropped index, until the build removes them.
      const isEntry = key[ROUTES.length + route.length] === ENTRY;
      if (!isEntry) yield decodeRoute(host.range, route);
      key = store.firstKey(ROUTES + route + (isEntry ? ROW : "\xff"), DUE_INDEX);
    }
  }

  function convert(name: string, old: Schema, change: (row: unknown, key: unknown, routingKey: string) => unknown) {
    const table = plugin.tables.get(name) ?? undeclared("table", name);
    const oldTable = { ...table, row: plugin.codecs.stored(old), checked: undefined };
    for (const routingKey of routingKeys()) {
      const source = new TableAccess(oldTable, host, scope(routingKey));
      const target = access(table, host, states, scope(routingKey));
      for (const { key, value } of source.entries()) {
        try {
          target.put(key, change(value, key, routingKey));
        } catch (error) {
          const under = routingKey && ` under the routing key ${JSON.stringify(routingKey)}`;
          if (error instanceof Error) error.message += ` (row ${table.keys.show(table.keys.encode(key))}${under})`;
          throw error;
        }
      }
    }
  }

  function clearUnder(route: Binary, name: string) {
    for (const kind of [ENTRY, ROW]) {
      const prefix = ROUTES + route + kind + text(name);
      store.raw.deleteRange(toBytes(prefix), toBytes(prefix + AFTER_ALL_PARTS));
    }
  }

  function clear(name: string) {
    for (const routingKey of routingKeys()) clearUnder(scope(routingKey).route, name);
  }

  /** Renames a table's rows to `ASIDE`, so that new keys cannot meet old ones. */
  function setAside(route: Binary, name: string) {
    const [base, aside] = [ROUTES + route + ROW + text(name), ROUTES + route + ROW + text(ASIDE)];
    for (const { key, value } of store.scan(base, base + AFTER_ALL_PARTS)) {
      store.raw.put(toBytes(aside + fromBytes(key).slice(base.length)), value);
    }
    clearUnder(route, name);
  }

  function move(from: string, old: Table, to: string, change: (...row: unknown[]) => { key: unknown; value: unknown }) {
    const table = plugin.tables.get(to) ?? undeclared("table", to);
    const name = from === to ? ASIDE : from;
    const oldTable = { ...compileTable(name, old, plugin.codecs), name: from };
    for (const routingKey of routingKeys()) {
      const current = scope(routingKey);
      if (from === to) setAside(current.route, from);
      const target = access(table, host, states, current);
      for (const row of new TableAccess(oldTable, host, current).entries()) {
        const { key, value } = change(row.value, row.key, routingKey);
        if (target.get(key) !== undefined) {
          const moved = `row ${oldTable.keys.show(oldTable.keys.encode(row.key))} of table ${from}`;
          const taken = `table ${to} already has the key ${table.keys.show(table.keys.encode(key))}`;
          throw new Error(`cannot move ${moved}, because ${taken}; give each row its own key`);
        }
        target.put(key, value);
      }
      clearUnder(current.route, name);
    }
  }

  const parts = { db: under(""), store: migrationStore(store), under, routingKeys, convert, move, clear };
  return { ...environment(host), ...parts };
}
