// The parts of contexts that are the same in every call. They are created during the build.

import { callerOf } from "./access.ts";
import { toBytes, toUtf8 } from "./binary.ts";
import { expected, invalid, Rejection } from "./errors.ts";
import { type Host, Store } from "./host.ts";
import { IndexStates } from "./index-state.ts";
import { indexedTable } from "./indexes.ts";
import { text } from "./keys.ts";
import type { Plugin, PluginTable } from "./plugin.ts";
import { TIME_MS_MAX } from "./scalars.ts";
import type { Scheduler } from "./scheduler.ts";
import { sending } from "./sending.ts";
import { type Scope, TableAccess } from "./tables.ts";
import type { Position } from "./types.ts";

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

export function environment(host: Host) {
  const log = LOG_LEVELS.map((level) => [level, (...values: unknown[]) => host.log(level, values)] as const);
  return { log: Object.fromEntries(log), group: host.group, random: host.random };
}

export function access(table: PluginTable, host: Host, states: IndexStates, scope: Scope) {
  const { indexes } = table;
  return indexes.length ? indexedTable(table, indexes, host, states, scope) : new TableAccess(table, host, scope);
}

export function tables(plugin: Plugin, host: Host, states: IndexStates, scope: Scope) {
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
