import type {
  Answer,
  Callback,
  Context,
  Data,
  Exports,
  Host,
  Lifecycle,
  Members,
  Reply,
  Resharding,
  U64,
} from "./core.js";

export { bytes, compare, fromOrdered, join, ordered, Rejection, text } from "./core.js";
export type { Callback, Context, Data, Host } from "./core.js";

/** A machine that keeps its state in its own properties. */
export interface MemoryMachine extends Lifecycle<[callback: Callback]>, Resharding<[context: Context]> {
  /** A rejection must leave the state unchanged. */
  apply(context: Context, command: Uint8Array): Reply;
  query(host: Host, request: Uint8Array): Reply;
  /** Returns the whole state, as the same bytes on every replica. */
  save(): Data;
  load(saved: Uint8Array): void;
  /** Requires `exports = ["timers"]`. */
  fired?(context: Context, id: U64): void;
  /**
   * Receives the outcome of a message that has a tag. It cannot send. If it throws, the call is repeated with a backoff
   * until it succeeds. Requires `exports = ["answers"]`.
   */
  answered?(context: Context, answer: Answer): void;
  stateVersion?: number;
  /** Replaces `load` for a snapshot of state version `from`. Requires `exports = ["upgrade"]`. */
  migrate?(saved: Uint8Array, from: number): void;
}

/** Creates the exports of a memory machine, which must also export `snapshot`. */
export function memoryMachine<T>(definition: MemoryMachine & Members<T>): Exports & { snapshot: object };
