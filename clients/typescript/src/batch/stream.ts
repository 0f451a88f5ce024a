import { clearInterval, setImmediate, setInterval } from "node:timers";
import type { Attempt } from "../attempt.js";
import type { Call } from "../call.js";
import type { GroupRequest } from "../requests.js";
import { isClosedToUsers } from "../retry.js";
import type { Result } from "../wire.js";
import { Connection, type Target } from "./connection.js";
import { readAnswers, RequestWriter } from "./messages.js";

// The node's limits for one stream.
const MESSAGE_BYTES_MAX = 256 * 2 ** 10;
const UNANSWERED_MAX = 16_384;
const UNANSWERED_BYTES_MAX = 64 * 2 ** 20;
const ALIASES_MAX = 16_384;

/** A larger request would delay the others. */
export const REQUEST_BYTES_MAX = MESSAGE_BYTES_MAX / 2;
/** Exceeds the size of an idempotency key, the numeric fields and their framing. */
const OVERHEAD_BYTES = 400;

const TICK_MS = 1_000;
/** A peer that neither accepts the stream, answers nor returns a ping for this long gets no further requests. */
const SILENT_TICKS_MAX = 3;
/** Frees the connections to former leaders, and those of clients that are never closed. */
const IDLE_TICKS_MAX = 30;

interface Entry {
  readonly request: GroupRequest;
  readonly call: Call;
  readonly attempt: Attempt;
  readonly resolve: (result: Result | undefined) => void;
  readonly reject: (error: unknown) => void;
  /** Zero until the request is written. */
  sequence: number;
}

/** Returns an upper bound on the encoded size. */
export function requestBytes({ body, group, route }: GroupRequest, call: Call): number {
  return body.length + group.length + (route?.key.length ?? 0) + (call.traceparent?.length ?? 0) + OVERHEAD_BYTES;
}

/** Multiplexes the commands and queries of many calls on one connection. */
export class BatchStream {
  /** A retired stream takes no new requests, and closes once no caller waits for an answer. */
  retired = false;
  readonly #connection: Connection;
  readonly #ticker: NodeJS.Timeout;
  readonly #queue = new Set<Entry>();
  /** The written requests for which a caller still waits, by sequence number. */
  readonly #awaited = new Map<number, Entry>();
  /** The sizes of all written requests without an answer. The node also counts those whose callers have left. */
  readonly #unanswered = new Map<number, number>();
  readonly #aliases = new Map<string, number>();
  #unansweredBytes = 0;
  #sequence = 0;
  #flushScheduled = false;
  #silentTicks = 0;
  #idleTicks = 0;

  constructor(target: Target) {
    this.#connection = new Connection(target, {
      writable: () => this.#progress(),
      message: (message) => {
        readAnswers(message, (sequence, answer) => this.#deliver(sequence, answer));
        this.#progress();
      },
      pong: () => this.#progress(),
      goaway: () => this.retire(),
      end: (error) => {
        for (const { attempt } of this.#queue) attempt.refusedAsUser = isClosedToUsers(error);
        for (const { reject } of this.#awaited.values()) reject(error);
        this.#awaited.clear();
        this.retire();
      },
    });
    this.#ticker = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  /** Whether the peer has ever accepted the stream. */
  get accepted(): boolean {
    return this.#connection.accepted;
  }

  /** Resolves to `undefined` if the stream retires before the request is written. */
  send(request: GroupRequest, call: Call, attempt: Attempt): Promise<Result | undefined> {
    return new Promise((resolve, reject) => {
      const entry = { request, call, attempt, resolve, reject, sequence: 0 };
      this.#queue.add(entry);
      attempt.queuedOn = this;
      this.#idleTicks = 0;
      this.#scheduleFlush();
      attempt.signal.subscribe(() => {
        if (!this.#queue.delete(entry) && !this.#awaited.delete(entry.sequence)) return;
        entry.reject(attempt.signal.reason);
        this.#closeIfDrained();
      });
    });
  }

  retire(): void {
    this.retired = true;
    clearInterval(this.#ticker);
    for (const { attempt, resolve } of this.#queue) {
      attempt.queuedOn = undefined;
      resolve(undefined);
    }
    this.#queue.clear();
    this.#closeIfDrained();
  }

  #closeIfDrained(): void {
    if (this.retired && this.#awaited.size === 0) this.#connection.close();
  }

  #progress(): void {
    this.#silentTicks = 0;
    this.#scheduleFlush();
    this.#closeIfDrained();
  }

  /** Waits for the end of this turn of the event loop, so that its other requests share the message. */
  #scheduleFlush(): void {
    if (this.#flushScheduled || this.#queue.size === 0) return;
    this.#flushScheduled = true;
    setImmediate(() => {
      this.#flushScheduled = false;
      while (this.#connection.writable) {
        const message = this.#takeMessage();
        if (message.length === 0) break;
        this.#connection.write(message);
      }
    });
  }

  /** Encodes as many queued requests as the limits allow. From here on, they count as sent. */
  #takeMessage(): Uint8Array {
    // An alias must not be reassigned within a message, so there must be enough for a full one.
    if (this.#aliases.size > ALIASES_MAX - MESSAGE_BYTES_MAX / OVERHEAD_BYTES) this.#aliases.clear();
    const writer = new RequestWriter();
    let messageBytes = 0;
    for (const entry of this.#queue) {
      const { request, call, attempt } = entry;
      const bytes = requestBytes(request, call);
      messageBytes += bytes;
      const isFull = this.#unanswered.size >= UNANSWERED_MAX || this.#unansweredBytes + bytes > UNANSWERED_BYTES_MAX;
      if (isFull || messageBytes > MESSAGE_BYTES_MAX) break;
      let alias = this.#aliases.get(request.group);
      if (alias === undefined) {
        alias = this.#aliases.size;
        this.#aliases.set(request.group, alias);
        writer.defineAlias(alias, request.group);
      }
      const sequence = (entry.sequence = ++this.#sequence);
      // Zero would select the node's default timeout.
      const timeoutMs = Math.max(call.remainingMs, 1);
      writer.add(request, { sequence, alias, timeoutMs, traceparent: call.traceparent });
      this.#queue.delete(entry);
      this.#awaited.set(sequence, entry);
      this.#unanswered.set(sequence, bytes);
      this.#unansweredBytes += bytes;
      attempt.queuedOn = undefined;
      attempt.sent = true;
    }
    return writer.finish();
  }

  #deliver(sequence: number, answer: Result | Error): void {
    this.#unansweredBytes -= this.#unanswered.get(sequence) ?? 0;
    this.#unanswered.delete(sequence);
    const entry = this.#awaited.get(sequence);
    this.#awaited.delete(sequence);
    if (answer instanceof Error) entry?.reject(answer);
    else entry?.resolve(answer);
  }

  /** Counts ticks instead of time, so that a blocked event loop is not mistaken for a silent peer. */
  #tick(): void {
    if (this.accepted && this.#unanswered.size === 0) {
      if (++this.#idleTicks >= IDLE_TICKS_MAX) this.retire();
    } else if (++this.#silentTicks > SILENT_TICKS_MAX) {
      this.retire();
    } else if (this.accepted && this.#silentTicks > 1) {
      this.#connection.ping();
    }
  }
}
