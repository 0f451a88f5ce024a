import { duration, headerValue } from "./arguments.js";
import { Cancellation, link } from "./cancellation.js";
import { timedOut } from "./errors.js";
import type { CallOptions } from "./options.js";

/** With less time left, a retry would only turn a definite error into an unknown outcome. */
const RETRY_MS_MIN = 100;
/** How often a call whose deadline waits for a backlog checks it. */
const BACKLOG_POLL_MS = 500;

/** The deadline and cancellation that all requests of one library call share. */
export class Call {
  readonly timeoutMs: number;
  readonly traceparent: string | undefined;
  readonly signal = new Cancellation();
  /** By the wall clock, which also advances while the device sleeps. */
  readonly startedAtMs = Date.now();
  /** Whether the call ran out of time, as opposed to failing permanently. */
  expired = false;
  /** The sockets on which attempts wait for a response. */
  queues: readonly { readonly isBacklogged: boolean }[] = [];
  readonly #deadline: number;
  readonly #signals: (AbortSignal | undefined)[];

  constructor(options: CallOptions, defaultTimeoutMs: number, closed?: AbortSignal) {
    this.timeoutMs = duration("timeoutMs", options.timeoutMs ?? defaultTimeoutMs);
    if (options.traceparent) this.traceparent = headerValue("traceparent", options.traceparent);
    this.#deadline = performance.now() + this.timeoutMs;
    this.#signals = [closed, options.signal];
  }

  get remainingMs(): number {
    return Math.max(0, Math.ceil(this.#deadline - performance.now()));
  }

  get canRetry(): boolean {
    return this.remainingMs >= RETRY_MS_MIN;
  }

  /** Whether a response may be queued behind other data. Starting over would only add to that queue. */
  get isQueued(): boolean {
    return this.queues.some((queue) => queue.isBacklogged);
  }

  /** Runs `work`, during which the deadline or a cancellation aborts `signal`. */
  async run<T>(work: (call: Call) => Promise<T>): Promise<T> {
    const unlink = link(this.signal, this.#signals);
    const expire = (): void => {
      if (this.isQueued) return void (timer = setTimeout(expire, BACKLOG_POLL_MS));
      this.expired = true;
      this.signal.abort(timedOut(this.timeoutMs));
    };
    let timer = setTimeout(expire, this.remainingMs);
    try {
      this.signal.throwIfAborted();
      return await work(this);
    } finally {
      clearTimeout(timer);
      unlink();
    }
  }
}
