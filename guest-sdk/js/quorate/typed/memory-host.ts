// The host of unit tests.

import { type Binary, fromBytes, textOrEmpty, toBytes, toUtf8 } from "./binary.ts";
import { type Host, KEY_BYTES_MAX, type Range, type RawStore, type TextStore } from "./host.ts";
import { withEngineGlobals } from "./memory-globals.ts";
import { pending, type Pending } from "./memory-messages.ts";
import { DISPATCHER } from "./scheduler.ts";
import type { Caller, LogLevel } from "./types.ts";

/** The default of the group limit `timer_delay_ms_min`. */
export const TIMER_DELAY_MS_MIN = 10;

function checkedKey(key: Uint8Array): Binary {
  if (key.length > KEY_BYTES_MAX) throw new RangeError(`a store key exceeds ${KEY_BYTES_MAX} bytes`);
  return fromBytes(key);
}

export class MemoryHost implements Host {
  timeMs = Date.UTC(2026, 0, 1);
  name = "test/group";
  index = 0;
  timers = new Map<number, number>();
  readonly events: { topic: string; payload: Uint8Array }[] = [];
  readonly outbox: Pending[] = [];
  readonly logs: { level: LogLevel; values: unknown[] }[] = [];
  readonly #pairs = new Map<Binary, Uint8Array>();
  /** The values that the current transaction has overwritten. */
  readonly #undo = new Map<Binary, Uint8Array | undefined>();
  #identity: Caller | undefined;
  #seed = 0n;

  readonly store: RawStore = {
    get: (key) => this.#pairs.get(checkedKey(key)),
    put: (key, value) => this.#write(checkedKey(key), value),
    delete: (key) => this.#write(checkedKey(key), undefined),
    deleteRange: (start, end) => {
      for (const { key } of this.store.scan(start, end, Infinity, false)) this.store.delete(key);
    },
    scan: (start, end, limit, reverse) => {
      const [from, to] = [checkedKey(start), end && checkedKey(end)];
      const pairs = [...this.#pairs].filter(([key]) => key >= from && (to === null || key < to));
      pairs.sort(([one], [other]) => (one < other ? -1 : 1));
      if (reverse) pairs.reverse();
      return pairs.slice(0, limit).map(([key, value]) => ({ key: toBytes(key), value: value.slice() }));
    },
  };

  readonly text: TextStore = {
    get: (key) => {
      const value = this.store.get(key);
      return value && textOrEmpty(value);
    },
    put: (key, value) => this.store.put(key, this.text.encode(value)),
    // Shapes only save fuel, which the harness does not count.
    scan: () => undefined,
    encode: (text) => toBytes(toUtf8(text)),
    decode: textOrEmpty,
  };

  readonly range: Range = { routingKey: () => undefined, positionOf: (key) => key, owns: () => true };

  emit = (topic: string, payload: Uint8Array) => void this.events.push({ topic, payload });
  send: Host["send"] = (...message) => void this.outbox.push(pending(...message));
  /** The harness has no watches, so nothing reads an event's key. */
  setEventKey: Host["setEventKey"] = () => undefined;
  log = (level: LogLevel, values: unknown[]) => void this.logs.push({ level, values });
  caller = () => this.#identity && { ...this.#identity };
  claims = () => (this.#identity?.role === "user" ? JSON.stringify(this.#identity.claims ?? {}) : undefined);
  group = () => ({ id: 1, name: this.name });

  /** The step from the dispatcher to a call takes no time, so advancing to a call's due time runs it. */
  setTimer = (id: number, atMs: number) => {
    this.timers.set(id, Math.max(atMs, this.timeMs + (id >= DISPATCHER ? TIMER_DELAY_MS_MIN : 0)));
  };

  /** SplitMix64. */
  random = () => {
    let bits = (this.#seed = BigInt.asUintN(64, this.#seed + 0x9e3779b97f4a7c15n));
    bits = BigInt.asUintN(64, (bits ^ (bits >> 30n)) * 0xbf58476d1ce4e5b9n);
    bits = BigInt.asUintN(64, (bits ^ (bits >> 27n)) * 0x94d049bb133111ebn);
    return bits ^ (bits >> 31n);
  };

  /** Runs a call with the globals that it has on a node, and undoes its effects if it throws. */
  transaction<T>(caller: Caller | undefined, call: () => T): T {
    const before = { timers: new Map(this.timers), events: this.events.length, messages: this.outbox.length };
    this.#undo.clear();
    this.#identity = caller;
    try {
      return withEngineGlobals(this.timeMs, call);
    } catch (error) {
      for (const [key, value] of this.#undo) this.#write(key, value);
      this.timers = before.timers;
      this.events.length = before.events;
      this.outbox.length = before.messages;
      throw error;
    }
  }

  /** Removes and returns the first timer that is due by `untilMs`, and moves the log time to it. */
  nextTimer(untilMs: number): number | undefined {
    const [first] = [...this.timers].sort(([id, atMs], [otherId, otherMs]) => atMs - otherMs || id - otherId);
    if (!first || first[1] > untilMs) return undefined;
    this.timers.delete(first[0]);
    this.timeMs = first[1];
    return first[0];
  }

  #write(key: Binary, value: Uint8Array | undefined): void {
    if (!this.#undo.has(key)) this.#undo.set(key, this.#pairs.get(key));
    if (value) this.#pairs.set(key, value);
    else this.#pairs.delete(key);
  }
}
