// The parts of contexts that are the same in every call. They are created during the build.

import { callerOf } from "./access.ts";
import { type Binary, fromBytes, toBytes, toUtf8 } from "./binary.ts";
import { expected, invalid, Rejection } from "./errors.ts";
import { type Host, prefixEnd, Store } from "./host.ts";
import { IndexStates } from "./index-state.ts";
import { indexedTable } from "./indexes.ts";
import { decodeRoute, DUE_INDEX, encodeRoute, ENTRY, ROUTES, ROW, text, textEnd } from "./keys.ts";
import type { Plugin, PluginTable } from "./plugin.ts";
import { TIME_MS_MAX } from "./scalars.ts";
import type { Scheduler } from "./scheduler.ts";
import type { Schema } from "./schema.ts";
import { sending } from "./sending.ts";
import { type Scope, TableAccess } from "./tables.ts";
import type { MigrationStore, Position } from "./types.ts";

const LOG_LEVELS = ["trace", "debug", "info", "warn", "error"] as const;

/** The call in progress. The runtime resets it before each method. */
export interface Current extends Scope {
  timeMs: number;
  routingKey: string;
  /** The routing key until the first event passes it to the host, and otherwise "". */
  unsentEventKey: string;
}

export function undeclared(kind: string, name: string): never {
  throw new TypeError(`the plugin declares no ${kind} \`${name}\``);
}

function environment(host: Host) {
  const log = LOG_LEVELS.map((level) => [level, (...values: unknown[]) => host.log(level, values)] as const);
  return { log: Object.fromEntries(log), group: host.group, random: host.random };
}

export function access(table: PluginTable, host: Host, states: IndexStates, scope: Scope) {
  const { indexes } = table;
  return indexes.length ? indexedTable(table, indexes, host, states, scope) : new TableAccess(table, host, scope);
}

function tables(plugin: Plugin, host: Host, states: IndexStates, scope: Scope) {
  return Object.fromEntries(Array.from(plugin.tables, ([name, table]) => [name, access(table, host, states, scope)]));
}

function queryParts(plugin: Plugin, host: Host, current: Current) {
  return {
    ...environment(host),
    db: tables(plugin, host, new IndexStates(new Store(host.store), plugin.indexes), current),
    caller: () => callerOf(host),
    reject: (code: string, ...details: unknown[]): never => {
      const { description, data } = plugin.rejections.get(code) ?? undeclared("rejection", code);
      const message = details[data ? 1 : 0] ?? (description || code);
      if (typeof message !== "string") undeclared("data for the rejection", code);
      throw new Rejection(code, message, data && details[0]);
    },
  };
}

function commandParts(plugin: Plugin, host: Host, current: Current, scheduler: Scheduler) {
  return {
    ...queryParts(plugin, host, current),
    emit: (event: string, payload: unknown): void => {
      const codec = plugin.events.get(event) ?? undeclared("event", event);
      if (current.unsentEventKey) {
        host.setEventKey(toBytes(toUtf8(current.unsentEventKey)));
        current.unsentEventKey = "";
      }
      try {
        host.emit(event, host.text.encode(codec.write(payload)));
      } catch (error) {
        throw invalid(`event ${event}`, error);
      }
    },
    schedule: (id: string, time: unknown, name: string, args: unknown = {}): void => {
      const method = plugin.methods.get(name);
      if (method?.kind !== "scheduled method" || !method.stored) undeclared("scheduled method", name);
      try {
        const atMs = time instanceof Date ? time.getTime() : time;
        if (typeof atMs !== "number" || !(atMs <= TIME_MS_MAX))
          expected("a Date or Unix milliseconds up to the year 9999");
        const request = host.text.encode(`{"method":"${name}","args":${method.stored.write(args)}}`);
        scheduler.schedule(current.route, text(id), Math.ceil(atMs), request, current.timeMs);
      } catch (error) {
        throw invalid(`scheduled call of ${name}`, error);
      }
    },
    cancel: (id: string) => scheduler.cancel(current.route, text(id)),
  };
}

/** Returns a function that creates the context of a query. An object literal costs half the fuel of a spread. */
export function queryContexts(plugin: Plugin, host: Host, current: Current): (routingKey: string) => object {
  const { log, group, random, db, caller, reject } = queryParts(plugin, host, current);
  return (routingKey) => ({ log, group, random, db, caller, reject, routingKey });
}

/** Returns a function that creates the context of a command, scheduled method or callback. */
export function commandContexts(
  plugin: Plugin,
  host: Host,
  current: Current,
  scheduler: Scheduler,
): (routingKey: string, position: Position) => object {
  const { log, group, random, db, caller, reject, emit, schedule, cancel } = commandParts(
    plugin,
    host,
    current,
    scheduler,
  );
  const { send, fetch } = sending(plugin, host, current);
  return (routingKey, { index, ordinal, timeMs }) => ({
    log,
    group,
    random,
    db,
    caller,
    reject,
    emit,
    schedule,
    cancel,
    send,
    fetch,
    index,
    ordinal,
    timeMs,
    time: new Date(timeMs),
    routingKey,
  });
}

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
      for (const { key, value } of source.entries()) target.put(key, change(value, key, routingKey));
    }
  }

  return { ...environment(host), db: under(""), store: migrationStore(store), under, routingKeys, convert };
}
