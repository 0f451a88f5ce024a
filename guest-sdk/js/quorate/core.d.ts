// The types shared by both kinds of raw machine. Import them through store.js or memory.js.

/** A string stands for its UTF-8 bytes, and a number for its decimal text. */
export type Key = Uint8Array | string | number | bigint;
/** Like a key, but null and undefined stand for empty bytes. */
export type Data = Key | null | undefined;
// eslint-disable-next-line @typescript-eslint/no-invalid-void-type -- A function without `return` has an empty reply.
export type Reply = Data | void;
/** A 64-bit integer, which is a bigint only if a number cannot hold it. */
export type U64 = number | bigint;

/** Throw it to reject a request. The client receives its bytes. */
export class Rejection extends Error {
  constructor(payload?: Data);
  readonly bytes: Uint8Array;
}

/** Encodes a value. Returns a Uint8Array unchanged. */
export function bytes(value: Data): Uint8Array;
/** Decodes UTF-8, or returns null if it is invalid. */
export function text(encoded: Uint8Array | string): string | null;
/** Concatenates the parts' bytes. */
export function join(...parts: Data[]): Uint8Array;
/** Compares in key order. Returns a negative, zero or positive number. */
export function compare(one: Uint8Array, other: Uint8Array): number;
/** Encodes an integer as 8 bytes that sort in numeric order. Throws a RangeError outside 0 to 2^64 - 1. */
export function ordered(number: U64): Uint8Array;
/** Decodes the result of `ordered`. */
export function fromOrdered(encoded: Uint8Array): bigint;

/** Host functions that are available in every call. The methods from `trace` to `error` write to the node's log. */
export class Host {
  /** Returns the group, whose name has the form `TENANT/NAME`. */
  group(): { id: U64; name: string };
  /** Returns the token that sent the request, if any. Requires `imports = ["caller"]` in quorate.toml. */
  caller(): { tenant?: string; name: string; role: string } | undefined;
  /** Returns 64 pseudorandom bits. They are the same on every replica, and not secret. */
  random(): bigint;
  trace(line: unknown): void;
  debug(line: unknown): void;
  info(line: unknown): void;
  warn(line: unknown): void;
  error(line: unknown): void;
}

/** The context of a command, timer or answer handler. */
export interface Context extends Host {
  /** The index of the log entry. */
  readonly index: number;
  /** The zero-based position in the entry. */
  readonly ordinal: number;
  /** The log time in milliseconds since the Unix epoch. */
  readonly timeMs: number;
  /** Emits an event, which is discarded if the command is rejected or traps. */
  emit(topic: string, payload?: Data): void;
  /**
   * Sets the routing key, of at most 4,096 bytes, of all events of this call. The last key counts, and a command's own
   * routing key takes precedence. Requires `imports = ["event-key"]` in quorate.toml.
   */
  setEventKey(key: Data): void;
  /** Schedules `fired` at log time `atMs`, and replaces any timer with the same ID (0 to 2^53 - 1). */
  setTimer(id: U64, atMs: U64): void;
  /** Does nothing if the timer is not set. */
  cancelTimer(id: U64): void;
}

/** The context of a lifecycle callback. */
export interface Callback extends Host {
  /** Proposes a command. Traps unless this replica is the leader. */
  propose(command: Data): void;
}

/** Lifecycle callbacks, each of which starts with the parameters `P`. Requires `exports = ["lifecycle"]`. */
export interface Lifecycle<P extends unknown[]> {
  leaderStart?(...args: [...P, term: U64]): void;
  leaderStop?(...args: [...P, term: U64]): void;
  startFollowing?(...args: [...P, leader: U64, term: U64]): void;
  stopFollowing?(...args: [...P, leader: U64, term: U64]): void;
  configurationCommitted?(...args: [...P, index: U64, voters: U64[], learners: U64[]]): void;
  error?(...args: [...P, message: string]): void;
  shutdown?(...args: P): void;
}

/**
 * Lets ranges split and merge. Each function starts with the parameters `P`. Its context has the index 0, and cannot
 * emit events. If it throws, the state is unchanged. Requires `exports = ["resharding"]`.
 */
export interface Resharding<P extends unknown[]> {
  /**
   * Chooses a border at or above `floor`, removes the state of all positions from there upwards, and returns it as a
   * slice of about `size` bytes. The border is `floor` if no state remains at or above it.
   */
  release?(...args: [...P, floor: Uint8Array, size: number]): { border: Key; slice: Key };
  /** Adds a slice to the state, and sets the timers that it needs. */
  adopt?(...args: [...P, slice: Uint8Array]): void;
}

/**
 * The result of a message at its receiver.
 *
 * - `unknown`: it may or may not have been applied.
 * - `reply`: it was applied.
 * - `long-reply`: it was applied, but the reply exceeds 32 KiB and is omitted.
 * - `rejection`, `trapped`: it was not applied, because the receiver rejected it or trapped.
 * - `refused`: it was not applied, because it sends messages itself and the receiver's outbox is full.
 */
export type Outcome = "unknown" | "reply" | "long-reply" | "rejection" | "trapped" | "refused";

/** The outcome of a message, with that message's origin and tag. */
export interface Answer {
  readonly origin: Uint8Array;
  readonly tag: Uint8Array;
  readonly outcome: Outcome;
  /** The reply, or the first 32 KiB of the rejection. Empty for other outcomes. */
  readonly payload: Uint8Array;
  /** Whether the message was certainly applied. False for `unknown`. */
  readonly isApplied: boolean;
  /** Whether the message certainly had no effect. False for `unknown`. */
  readonly isNotApplied: boolean;
}

/** A definition's own members, on `this`. Through a mapped type, TypeScript infers them before it checks the methods. */
export type Members<T> = { [K in keyof T]: T[K] } & ThisType<{ [K in keyof T]: unknown extends T[K] ? Helper : T[K] }>;
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- A method that uses `this` cannot be inferred that early.
type Helper = (...args: any[]) => any;

/** The component's interfaces. Export `machine`, and those that quorate.toml lists. */
export type Exports = Record<"machine" | "answers" | "lifecycle" | "resharding" | "timers" | "upgrade", object>;

/** @internal Runs a call from the host. A Rejection rejects it, and any other exception is logged and traps. */
export function answer<T>(call: () => T): T;
/** @internal Returns what an export must throw for an exception, which it logs unless it is a Rejection. */
export function failure(thrown: unknown): unknown;
/** @internal */
export function log(level: "trace" | "debug" | "info" | "warn" | "error", ...values: unknown[]): void;
/** @internal The first key after all keys with this prefix, or null if there is none. */
export function endOf(prefix: Uint8Array): Uint8Array | null;
