import { BatchStream } from "./stream.js";

/** The delay before a node that did not accept a stream is tried again. It doubles with each failure. */
const RETRY_MS_MIN = 5_000;
const RETRY_MS_MAX = 60_000;
/** Nodes that have moved leave their addresses behind. */
const NODES_MAX = 1_024;

interface Slot {
  readonly stream: BatchStream;
  /** A stream keeps the token with which it was opened. */
  readonly token: string | undefined;
  /** The number of streams directly before this one that the node did not accept. */
  readonly failures: number;
  readonly retryAtMs: number;
}

/** Keeps one stream to each node that accepts one. */
export class StreamPool {
  readonly #ca: string | undefined;
  readonly #slots = new Map<string, Slot>();

  constructor(ca: string | undefined) {
    this.#ca = ca;
  }

  /** Returns `undefined` while the node is not expected to accept a stream. */
  get(origin: string, token: string | undefined): BatchStream | undefined {
    let slot = this.#slots.get(origin);
    if (!slot || slot.token !== token || (slot.stream.retired && slot.stream.accepted)) {
      slot = this.#open(origin, token, 0);
    } else if (slot.stream.retired && performance.now() >= slot.retryAtMs) {
      slot = this.#open(origin, token, slot.failures + 1);
    }
    const { stream, failures } = slot;
    // After a failure, streams open in the background, so that an unreachable address delays only the first calls.
    return !stream.retired && (stream.accepted || failures === 0) ? stream : undefined;
  }

  /** Each stream closes once its callers have their answers or have left. */
  close(): void {
    for (const { stream } of this.#slots.values()) stream.retire();
    this.#slots.clear();
  }

  #open(origin: string, token: string | undefined, failures: number): Slot {
    this.#slots.get(origin)?.stream.retire();
    if (this.#slots.size >= NODES_MAX) this.close();
    const retryAtMs = performance.now() + Math.min(RETRY_MS_MIN * 2 ** failures, RETRY_MS_MAX);
    const slot = { stream: new BatchStream({ origin, ca: this.#ca, token }), token, failures, retryAtMs };
    this.#slots.set(origin, slot);
    return slot;
  }
}
