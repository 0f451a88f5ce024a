// Runs a plugin in memory, under any test runner.

import { Forbidden } from "./typed/access.ts";
import { fromBytes, fromUtf8, NO_BYTES, toBytes, toUtf8 } from "./typed/binary.ts";
import { undeclared } from "./typed/contexts.ts";
import { invalidArguments, Rejection } from "./typed/errors.ts";
import { Store } from "./typed/host.ts";
import { UPGRADE_TIMER } from "./typed/index-builds.ts";
import { MemoryHost, TIMER_DELAY_MS_MIN } from "./typed/memory-host.ts";
import {
  encodeOutcome,
  limited,
  type Pending,
  type RawAnswer,
  type SentMessage,
  type TestOutcome,
} from "./typed/memory-messages.ts";
import type { Port } from "./typed/memory-network.ts";
import { migrationStore } from "./typed/migrations.ts";
import { encodeAnswer } from "./typed/outcomes.ts";
import { compile } from "./typed/plugin.ts";
import { Runtime } from "./typed/runtime.ts";
import type { Output } from "./typed/schema.ts";
import type { Arguments, Caller, Events, Position, Typed } from "./typed/types.ts";

export type { SentMessage, TestOutcome, TestRequest, TestResponse } from "./typed/memory-messages.ts";
export { Network } from "./typed/memory-network.ts";

type Methods<M extends Typed> = M["~types"]["methods"];
type Part<T, K extends string> = T extends Record<K, infer V> ? V : never;

const parse = (bytes: Uint8Array): unknown => JSON.parse(fromUtf8(fromBytes(bytes)));

/** Returns an end user of the tenant `test`, for `Harness.caller`. */
export function user(subject: string, claims: Record<string, unknown> = {}, issuer = "test"): Caller {
  return { tenant: "test", name: `user:${issuer}:${subject}`, role: "user", issuer, subject, claims };
}

/** A group with the real codecs, tables, indexes and scheduler. It does not meter fuel, or enforce a group's limits. */
export class Harness<M extends Typed> {
  readonly #host = new MemoryHost();
  #runtime: Runtime;

  /** The caller of later commands and queries. */
  caller: Caller | undefined;
  /** The raw store, for example to set up the state of an untyped plugin before `upgrade`. */
  readonly store = migrationStore(new Store(this.#host.store));
  /** Everything written to `ctx.log`. */
  readonly logs = this.#host.logs;
  /** @internal */
  readonly "~port": Port = {
    host: this.#host,
    receive: (caller, command) => this.#receive(caller, command),
    settle: (message, answer) => this.#settle(message, answer),
    runDueCalls: () => this.#runDueCalls(),
  };

  /** Starts an empty group at `time`, by default 2026-01-01T00:00:00Z. Throws if the definition has a mistake. */
  constructor(machine: M, { time }: { time?: Date } = {}) {
    this.#runtime = new Runtime(compile(machine), this.#host);
    if (time) this.#host.timeMs = time.getTime();
  }

  /** The log time. Only `advance` and running callbacks change it. */
  get time(): Date {
    return new Date(this.#host.timeMs);
  }

  /** Runs a command or query. A Rejection, or an error that would trap, undoes the call and is thrown. */
  call<N extends keyof Methods<M> & string>(
    name: N,
    ...[args]: Arguments<Part<Methods<M>[N], "args">>
  ): Part<Methods<M>[N], "result"> {
    const method = this.#runtime.plugin.methods.get(name);
    let request;
    try {
      request = JSON.stringify({ method: name, args: method?.args.encode(args ?? {}) });
    } catch (error) {
      throw invalidArguments(error);
    }
    const reply = this.send(method?.kind === "query" ? "query" : "command", request);
    return method?.result.decode(reply) as Part<Methods<M>[N], "result">;
  }

  /** Like `call`, but takes the request as JSON text, and returns the reply as plain JSON. */
  send(kind: "command" | "query", request: string): unknown {
    const position = kind === "command" ? this.#nextPosition() : undefined;
    return parse(this.#run(this.caller, () => this.#runtime.call(toBytes(toUtf8(request)), position)));
  }

  /** The payloads of an event since the start or the last upgrade, oldest first. */
  events<N extends keyof Events<M> & string>(name: N): Output<Events<M>[N]>[] {
    const codec = this.#runtime.plugin.events.get(name) ?? undeclared("event", name);
    const events = this.#host.events.filter(({ topic }) => topic === name);
    return events.map(({ payload }) => codec.decode(parse(payload)) as Output<Events<M>[N]>);
  }

  /** The messages that have no outcome yet, oldest first. */
  get outbox(): SentMessage[] {
    return this.#host.outbox.map(({ view }) => view);
  }

  /** Gives a message of `outbox` its outcome, and runs any callback, which takes 10 ms. Throws as `advance` does. */
  answer(message: SentMessage | undefined, outcome: TestOutcome): void {
    const pending = this.#host.outbox.find(({ view }) => view === message);
    if (!pending) throw new Error("the message is not in this group's outbox");
    const name = pending.view.callback?.method;
    const callback = name && (this.#runtime.plugin.methods.get(name)?.callback ?? undeclared("callback", name));
    this.#settle(pending, callback ? encodeOutcome(outcome, callback.replies) : ["unknown", NO_BYTES]);
    this.#runDueCalls();
  }

  /**
   * Advances the log time by `ms`, and runs scheduled calls as they become due: as on a node, at most 32 every 10 ms.
   * A build of indexes takes one step every 10 ms.
   * If a call fails, the time stops there and its error is thrown. Advance again to reach the retry.
   */
  advance(ms: number): void {
    if (!Number.isSafeInteger(ms) || ms < 0) throw new RangeError("expected a non-negative integer of milliseconds");
    const untilMs = this.#host.timeMs + ms;
    for (;;) {
      const timer = this.#host.nextTimer(untilMs);
      if (timer === undefined) break;
      this.#run(undefined, () => this.#runtime.fired(timer, this.#nextPosition()));
    }
    this.#host.timeMs = untilMs;
  }

  /**
   * Switches to another version, and returns this harness with its types. A failed migration changes nothing. If the
   * indexes differ, this takes the first step of their build, and `advance` takes the others.
   */
  // eslint-disable-next-line @typescript-eslint/prefer-return-this-type -- `this` has the types of the old version.
  upgrade<Next extends Typed>(machine: Next): Harness<Next> {
    const next = new Runtime(compile(machine), this.#host);
    const from = this.#runtime.plugin.stateVersion;
    this.#host.transaction(undefined, () => {
      next.fired(UPGRADE_TIMER, { index: this.#host.index, ordinal: 0, timeMs: this.#host.timeMs });
      if (from !== next.plugin.stateVersion) next.migrate(from);
    });
    this.#runtime = next;
    this.#host.events.length = 0;
    return this;
  }

  #receive(caller: Caller, command: Uint8Array): RawAnswer {
    try {
      return ["reply", this.#host.transaction(caller, () => this.#runtime.call(command, this.#nextPosition()))];
    } catch (error) {
      if (error instanceof Rejection) return ["rejection", this.#runtime.encodeRejection(error)];
      this.#host.log("error", [error]);
      return ["trapped", NO_BYTES];
    }
  }

  #settle(message: Pending, answer: RawAnswer): void {
    const { origin, tag } = message;
    if (tag.length) this.#runtime.answered(this.#nextPosition(), origin, encodeAnswer(tag, ...limited(answer)));
    this.#host.outbox.splice(this.#host.outbox.indexOf(message), 1);
  }

  #runDueCalls(): void {
    const { timeMs } = this.#host;
    // A failed call can leave others that are already dispatched.
    this.advance(0);
    while (this.#runtime.scheduler.hasCallDueBy(timeMs)) this.advance(TIMER_DELAY_MS_MIN);
  }

  #nextPosition(): Position {
    return { index: ++this.#host.index, ordinal: 0, timeMs: this.#host.timeMs };
  }

  #run<T>(caller: Caller | undefined, call: () => T): T {
    try {
      return this.#host.transaction(caller, call);
    } catch (error) {
      if (!(error instanceof Rejection) || error instanceof Forbidden) throw error;
      const { data } = parse(this.#runtime.encodeRejection(error)) as { data?: unknown };
      const codec = this.#runtime.plugin.rejections.get(error.code)?.data;
      throw Object.assign(error, { data: codec ? codec.decode(data) : data });
    }
  }
}
