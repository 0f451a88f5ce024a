// Dispatches calls to a plugin's methods. A node and the test harness run the same code.

import { checkAccess, Forbidden } from "./access.ts";
import { type Binary, fromBytes, toBytes, toUtf8 } from "./binary.ts";
import { commandContexts, type Current, queryContexts, undeclared } from "./contexts.ts";
import { excerpt, invalid, invalidArguments, Mismatch, Rejection } from "./errors.ts";
import { type Host, type Range, Store } from "./host.ts";
import { DryRun, importRows } from "./importing.ts";
import { BUILD_TIMER, IndexBuilder, UPGRADE_TIMER } from "./index-builds.ts";
import { decodeRoute, encodePosition, encodeRoute, readText, ROUTING_KEY_BYTES_MAX } from "./keys.ts";
import { keepLayouts } from "./layouts.ts";
import { migrationContext } from "./migrations.ts";
import { operate, requireOperator } from "./operations.ts";
import { ANSWER, decodeAnswer, outcomeOf } from "./outcomes.ts";
import { BUILT_IN_CODES, describe, type Method, type Plugin } from "./plugin.ts";
import { parseRequest, serialize } from "./requests.ts";
import { Scheduler } from "./scheduler.ts";
import type { Position } from "./types.ts";

/** Reads the request as it was sent, so that the key does not depend on the schema's transforms. */
function routingKeyOf(field: string, args: Record<string, unknown>): string {
  const value = String(args[field]);
  // A UTF-16 unit has at most three bytes in UTF-8.
  if (value && (value.length * 3 <= ROUTING_KEY_BYTES_MAX || toUtf8(value).length <= ROUTING_KEY_BYTES_MAX))
    return value;
  throw new Mismatch(`a routing key must have 1 to ${ROUTING_KEY_BYTES_MAX} bytes`, [field]);
}

/** Returns the encoded position. Throws if the request was routed by another key, or sent to another range. */
function checkedRoute(range: Range, { routingKey: field, routeByCaller }: Method, routingKey: string): Binary {
  const key = toUtf8(routingKey);
  const sent = range.routingKey();
  const position = range.positionOf(toBytes(key));
  if ((!sent || fromBytes(sent) === key) && range.owns(position)) return encodePosition(position);
  if (routeByCaller) throw new Mismatch("send the request with the caller's routing key");
  if (field === undefined) throw new Mismatch("send the request with the empty routing key");
  throw new Mismatch("send the request with this value as its routing key", [field]);
}

/** Its methods throw a Rejection to reject a call, and any other error to trap. The host undoes the call either way. */
export class Runtime {
  readonly #current: Current = {
    route: "",
    writable: false,
    timeMs: 0,
    routingKey: "",
    unsentEventKey: "",
    lastTable: undefined,
    lastKey: undefined,
    lastStoreKey: undefined,
    indexState: undefined,
  };
  readonly scheduler;
  readonly indexBuilder;
  /** Whether any method has a routing key. */
  readonly isRouted;
  readonly #queryContext;
  readonly #commandContext;
  readonly #description;

  constructor(
    readonly plugin: Plugin,
    private readonly host: Host,
  ) {
    this.isRouted = [...plugin.methods.values()].some(
      (method) => method.routingKey !== undefined || method.routeByCaller,
    );
    this.scheduler = new Scheduler(new Store(host.store), host);
    this.indexBuilder = new IndexBuilder(host, plugin.indexes);
    this.#queryContext = queryContexts(plugin, host, this.#current);
    this.#commandContext = commandContexts(plugin, host, this.#current, this.scheduler);
    const position = { index: 0, ordinal: 0, timeMs: 0 };
    const context = this.#commandContext("", position);
    for (const sample of [
      { method: "", args: {} },
      { key: "", value: {} },
      position,
      context,
      this.#queryContext(""),
    ]) {
      keepLayouts(Object.keys(sample));
    }
    this.#description = toBytes(toUtf8(describe(plugin)));
  }

  /** Runs a command at `position`, or a query if there is none. */
  call(bytes: Uint8Array, position?: Position): Uint8Array {
    let method, args, routingKey, route;
    try {
      const request = parseRequest(bytes, this.host.text.decode);
      const kind = position ? "command" : "query";
      method = this.plugin.methods.get(request.method);
      if (method?.kind !== kind) return this.#callBuiltIn(request.method, request.args, position);
      checkAccess(this.host, method.name, method.access);
      args = method.args.decode(request.args);
      if (method.routeByCaller) routingKey = this.host.caller()?.name ?? "";
      else routingKey = method.routingKey === undefined ? "" : routingKeyOf(method.routingKey, request.args);
      route = this.isRouted ? checkedRoute(this.host.range, method, routingKey) : encodeRoute(this.host.range, "");
    } catch (error) {
      throw invalidArguments(error);
    }
    const result = method.run(this.#enter(routingKey, route, position), args);
    try {
      return this.host.text.encode(method.result.write(result));
    } catch (error) {
      throw invalid(`result of ${method.name}`, error);
    }
  }

  fired(timer: number, position: Position): void {
    if (timer >= BUILD_TIMER && timer <= UPGRADE_TIMER) {
      if (timer !== BUILD_TIMER) this.scheduler.upgraded(position.timeMs);
      this.indexBuilder.fired(timer, position.timeMs);
      return;
    }
    const call = this.scheduler.fired(timer, position.timeMs);
    if (!call) return;
    const subject = () => `scheduled call ${JSON.stringify(readText(call.id, 0))}`;
    try {
      const answer = call.request[0] === ANSWER ? decodeAnswer(call.request) : undefined;
      const request = parseRequest(answer ? answer.tag : call.request, this.host.text.decode);
      const method = this.#find(request.method, answer ? "callback" : "scheduled method");
      const outcome = answer && method.callback && outcomeOf(answer, method.callback.replies);
      const routingKey = decodeRoute(this.host.range, call.route);
      const context = Object.assign(this.#enter(routingKey, call.route, position), { attempt: call.attempts });
      method.result.encode(method.run(context, method.args.decode(request.args), outcome));
    } catch (error) {
      if (error instanceof Rejection) {
        this.host.log("warn", [`${subject()} was rejected, and will be retried: ${error.code}: ${error.message}`]);
      }
      throw invalid(subject(), error);
    }
  }

  /** Schedules the callback of an encoded answer. It runs none of the plugin's code, so it cannot block the outbox. */
  answered({ index, ordinal, timeMs }: Position, origin: Uint8Array, answer: Uint8Array): void {
    const route = encodePosition(this.host.range.positionOf(origin));
    this.scheduler.add(route, `$answer.${index}.${ordinal}`, answer, timeMs);
  }

  migrate(from: number): void {
    const { migrations, stateVersion } = this.plugin;
    const migration = migrations.get(from);
    if (!migration) {
      throw new Error(
        `no migration from state version ${from} to ${stateVersion}; add .migrate({ from: ${from} }, ...)`,
      );
    }
    migration(migrationContext(this.plugin, this.host));
  }

  /** Returns a rejection as clients receive it. Throws if it does not match its declaration. */
  encodeRejection(rejection: Rejection): Uint8Array {
    const { code, message } = rejection;
    let { data } = rejection;
    try {
      if (!BUILT_IN_CODES.includes(code) && !(rejection instanceof Forbidden || rejection instanceof DryRun)) {
        data = (this.plugin.rejections.get(code) ?? undeclared("rejection", code)).data?.encode(data);
      }
      return serialize({ code, message: message.toWellFormed(), data });
    } catch (error) {
      throw invalid(`data of rejection ${code}`, error);
    }
  }

  #callBuiltIn(name: string, args: Record<string, unknown>, position?: Position): Uint8Array {
    if (!position) return name === "$describe" ? this.#description : this.#unknown(name, "query");
    if (name !== "$retry" && name !== "$cancel" && name !== "$import") return this.#unknown(name, "command");
    requireOperator(this.host, name);
    if (name === "$import") return serialize(importRows(this.plugin, this.host, this.isRouted, args));
    return serialize(operate(this.host, this.scheduler, name, args, position.timeMs));
  }

  #find(name: string, kind: Method["kind"]): Method {
    const method = this.plugin.methods.get(name);
    return method?.kind === kind ? method : this.#unknown(name, kind);
  }

  #unknown(name: string, kind: Method["kind"]): never {
    const method = this.plugin.methods.get(name);
    const problem = method ? `is a ${method.kind}, not a ${kind}` : `is not a ${kind} of this plugin`;
    throw new Rejection("UNKNOWN_METHOD", `\`${excerpt(name)}\` ${problem}`);
  }

  /** Scopes the tables and schedules to a call, and returns its context. */
  #enter(routingKey: string, route: Binary, position?: Position): object {
    const current = this.#current;
    current.route = route;
    current.writable = position !== undefined;
    current.lastTable = current.indexState = undefined;
    current.timeMs = position?.timeMs ?? 0;
    current.routingKey = current.unsentEventKey = routingKey;
    return position ? this.#commandContext(routingKey, position) : this.#queryContext(routingKey);
  }
}
