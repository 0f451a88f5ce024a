import type {
  Answer,
  Callback,
  Context,
  Data,
  Exports,
  Host,
  Key,
  Lifecycle,
  Members,
  Reply,
  Resharding,
  U64,
} from "./core.js";

export { bytes, compare, fromOrdered, join, ordered, Rejection, text } from "./core.js";
export type { Callback, Context, Data, Host } from "./core.js";

export interface Pair {
  key: Uint8Array;
  value: Uint8Array;
}

export interface ScanOptions {
  reverse?: boolean;
  /** The number of pairs per host call. The default is 100. */
  page?: number;
}

/** Read-only access to the store. */
export interface StoreView {
  get(key: Key): Uint8Array | undefined;
  has(key: Key): boolean;
  /** Yields pairs in key order, from `start` (inclusive) to `end` (exclusive, or unbounded if omitted). */
  range(start?: Data, end?: Data, options?: ScanOptions): Generator<Pair, void>;
  /** Yields the pairs whose keys start with `prefix`, in key order. */
  prefix(prefix: Data, options?: ScanOptions): Generator<Pair, void>;
}

/** A command reads its own writes, which are discarded if it is rejected or traps. */
export interface Store extends StoreView {
  put(key: Key, value: Data): void;
  delete(key: Key): void;
  /** Deletes the keys from `start` (inclusive) to `end` (exclusive, or unbounded if omitted). */
  deleteRange(start: Data, end?: Data): void;
}

/** A machine that keeps all its state in the store. */
export interface StoreMachine
  extends Lifecycle<[callback: Callback, store: StoreView]>, Resharding<[context: Context, store: Store]> {
  apply(context: Context, store: Store, command: Uint8Array): Reply;
  query(host: Host, store: StoreView, request: Uint8Array): Reply;
  /** Requires `exports = ["timers"]`. */
  fired?(context: Context, store: Store, id: U64): void;
  /**
   * Receives the outcome of a message that has a tag. It cannot send. If it throws, the call is repeated with a backoff
   * until it succeeds. Requires `exports = ["answers"]`.
   */
  answered?(context: Context, store: Store, answer: Answer): void;
  stateVersion?: number;
  /** Converts the store from state version `from`. Requires `exports = ["upgrade"]`. */
  migrate?(store: Store, from: number): void;
}

/** Creates the exports of a store machine. The definition may have helper methods. */
export function storeMachine<T>(definition: StoreMachine & Members<T>): Exports;

/** @internal Creates only the export `resharding`. */
export function storeResharding(definition: Resharding<[context: Context, store: Store]>): object;
