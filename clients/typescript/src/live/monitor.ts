// Combines the states of a client's live queries into one.

import type { ConnectionState } from "../results.js";

/** The first state that any query has is the client's. A query that is only starting does not hide the others. */
const PRECEDENCE = ["signed-out", "reconnecting", "live", "connecting"] as const;

export class ConnectionMonitor {
  readonly #states = new Map<object, ConnectionState>();
  readonly #listeners = new Set<(state: ConnectionState) => void>();
  #reported: ConnectionState = "idle";

  get state(): ConnectionState {
    const states = new Set(this.#states.values());
    return PRECEDENCE.find((state) => states.has(state)) ?? "idle";
  }

  /** Records a query's state. `idle` removes the query. */
  set(query: object, state: ConnectionState): void {
    if (state === "idle") this.#states.delete(query);
    else this.#states.set(query, state);
    // Listeners run later, so that one that throws cannot break a query.
    if (this.#listeners.size > 0) queueMicrotask(() => this.#notify());
  }

  subscribe(listener: (state: ConnectionState) => void): () => void {
    const entry = (state: ConnectionState): void => listener(state);
    if (this.#listeners.size === 0) this.#reported = this.state;
    this.#listeners.add(entry);
    return () => void this.#listeners.delete(entry);
  }

  #notify(): void {
    const { state } = this;
    if (state === this.#reported) return;
    this.#reported = state;
    for (const listener of [...this.#listeners]) listener(state);
  }
}
