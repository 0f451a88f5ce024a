import { createHttp } from "#platform";
import { duration, origin } from "./arguments.js";
import { Call } from "./call.js";
import { Cancellation } from "./cancellation.js";
import {
  invalid,
  OutcomeUnknownError,
  QuorateError,
  reasonOf,
  RejectionError,
  TrapError,
  unreachable,
} from "./errors.js";
import { keyProbe } from "./keys.js";
import type { CallOptions, ClientOptions } from "./options.js";
import type { Http } from "./platform/http.js";
import { isLost, isOutcome, isTransient, Retries } from "./retry.js";
import { TokenCache } from "./token.js";
import { race } from "./waiting.js";
import { type Operation, readError } from "./wire.js";

const TIMEOUT_MS = 10_000;
const WATCH_IDLE_MS = 15_000;
/** The silence after which the next node is tried, unless a quarter of the timeout is shorter. */
const SILENCE_MS = 2_000;
/** Extends that time for large requests, such as plugins. */
const REQUEST_BYTES_PER_MS = 500;
/** Nodes report a missing quorum shortly before the deadline. No retry follows in this last part of the timeout. */
const QUORUM_MARGIN = 0.2;

interface Attempt {
  readonly origin: string;
  readonly signal: Cancellation;
  readonly startedMs: number;
  sent: boolean;
}

type Settled<T> = { attempt: Attempt } & ({ value: T } | { error: unknown });

/** Sends operations to the node that responded last, and fails over. Nodes forward requests to the leader. */
export class Cluster {
  readonly http: Http;
  readonly watchIdleMs: number;
  readonly closed: AbortSignal;
  readonly #origins: string[];
  readonly #tokens: TokenCache;
  readonly #timeoutMs: number;
  readonly #watchesMax: number;
  #watches = 0;
  #preferred: string;
  /** A cluster that has accepted an idempotency key is finalized, so it has no older nodes. */
  #acceptsKeys = false;

  constructor(addresses: readonly string[], options: ClientOptions, closed: AbortSignal) {
    const tls = Boolean(options.tls) || addresses.some((address) => /^\s*https:\/\//i.test(address));
    this.#origins = [...new Set(addresses.map((address) => origin(address, tls)))];
    if (!this.#origins[0]) throw invalid("the list of addresses is empty", "pass the HOST:PORT of at least one node");
    this.#preferred = this.#origins[0];
    this.#tokens = new TokenCache(options.token);
    this.#timeoutMs = duration("timeoutMs", options.timeoutMs ?? TIMEOUT_MS);
    this.watchIdleMs = duration("watchIdleMs", options.watchIdleMs ?? WATCH_IDLE_MS);
    this.closed = closed;
    this.http = createHttp(typeof options.tls === "object" ? options.tls.ca : undefined, options.useProxy ?? false);
    this.#watchesMax = tls ? Infinity : this.http.plainWatchesMax;
  }

  call(options: CallOptions): Call {
    return new Call(options, this.#timeoutMs, this.closed);
  }

  /** Runs a call that consists of one operation. */
  request<T>(operation: Operation<T>, options: CallOptions): Promise<T> {
    return this.call(options).run((call) => this.send(operation, call));
  }

  /** Makes later calls start at another node. */
  avoid(origin: string): void {
    if (this.#preferred === origin) this.#preferred = this.#after(origin);
  }

  /** Reserves a connection for a watch, and returns the function that releases it. */
  reserveWatch(): () => void {
    if (this.#watches >= this.#watchesMax) {
      const message = `more than ${this.#watchesMax} watches would occupy all HTTP/1 connections of the browser`;
      throw invalid(message, "use TLS, which enables HTTP/2, or combine several topics in one watch");
    }
    this.#watches++;
    return () => this.#watches--;
  }

  /**
   * Retries an operation until it has a result, a retry is unsafe, or the call ends.
   *
   * `fetch` cannot tell a frozen node from a slow request. A silent attempt therefore stays open while the next node
   * is tried, and the first result wins.
   */
  async send<T>(operation: Operation<T>, call: Call): Promise<T> {
    const once = operation.command === "at-most-once";
    const silenceMs = Math.min(SILENCE_MS, call.timeoutMs / 4) + (operation.body?.length ?? 0) / REQUEST_BYTES_PER_MS;
    const retries = new Retries(this.#origins.length);
    const pending = new Map<Attempt, Promise<Settled<T>>>();
    // A single address may be a load balancer, where a second connection reaches another node.
    const pendingMax = once ? 1 : Math.max(this.#origins.length, 2);
    let origin = this.#preferred;
    let ambiguous = false;
    let waitMs = Infinity;
    const start = () => {
      const busy = [...pending.keys()].map((attempt) => attempt.origin);
      while (this.#origins.length > 1 && busy.includes(origin)) origin = this.#after(origin);
      const attempt = { origin, signal: new Cancellation(), startedMs: performance.now(), sent: false };
      pending.set(attempt, this.#attempt(operation, call, attempt));
      waitMs = silenceMs;
    };
    try {
      call.signal.throwIfAborted();
      start();
      for (;;) {
        const settled = await race([...pending.values()], call.signal, waitMs);
        if (!settled) {
          for (const attempt of pending.keys()) this.avoid(attempt.origin);
          if (pending.size < pendingMax && call.canRetry) start();
          else waitMs = Infinity;
          continue;
        }
        const { attempt } = settled;
        pending.delete(attempt);
        if ("value" in settled) {
          this.#preferred = attempt.origin;
          if (operation.keyedGroup) this.#acceptsKeys = true;
          return settled.value;
        }
        attempt.signal.abort();
        ambiguous ||= this.#mayHaveRun(attempt, settled.error);
        const retry = retries.after(settled.error, attempt.origin, ambiguous || pending.size > 0);
        if (retry?.sameNode === false) this.avoid(attempt.origin);
        if (!retry || (once && ambiguous)) throw settled.error;
        origin = retry.sameNode ? attempt.origin : this.#after(attempt.origin);
        const waitedForQuorum = ["NO_QUORUM", "RIGHTS_OUTDATED"].includes(reasonOf(settled.error));
        waitMs = waitedForQuorum && call.remainingMs < call.timeoutMs * QUORUM_MARGIN ? Infinity : retry.delayMs;
      }
    } catch (error) {
      // The caller may have cancelled with another command's rejection as the reason.
      if (isOutcome(error) && error !== call.signal.reason) throw error;
      const failure = call.expired ? (retries.last ?? error) : error;
      ambiguous ||= [...pending.keys()].some((attempt) => attempt.sent);
      throw operation.command && ambiguous ? new OutcomeUnknownError(failure) : failure;
    } finally {
      for (const attempt of pending.keys()) attempt.signal.abort();
    }
  }

  #after(origin: string): string {
    return this.#origins[(this.#origins.indexOf(origin) + 1) % this.#origins.length] ?? origin;
  }

  #mayHaveRun(attempt: Attempt, error: unknown): boolean {
    if (!attempt.sent) return false;
    if (isLost(error)) return true;
    // The refusal may answer a browser's second transmission. It holds for the first one only if its cause is lasting,
    // and the two were close in time.
    const mayBeNew = isTransient(error) || reasonOf(error) === "WRONG_RANGE";
    return this.http.resends && (mayBeNew || performance.now() - attempt.startedMs > SILENCE_MS);
  }

  async #attempt<T>(operation: Operation<T>, call: Call, attempt: Attempt): Promise<Settled<T>> {
    const { signal } = attempt;
    let credentials;
    try {
      credentials = await this.#tokens.get(signal);
      const { token } = credentials;
      const transmit = (request: Operation<unknown>, onSend: () => void) => {
        const headers = {
          ...call.headers,
          ...request.headers?.(),
          ...(token && { authorization: `Bearer ${token}` }),
          "connect-timeout-ms": String(call.remainingMs),
        };
        const { method, path, body = null } = request;
        return this.http.fetch(attempt.origin + path, { method, headers, body, signal: signal.toSignal() }, onSend);
      };
      if (operation.keyedGroup && !this.#acceptsKeys) {
        const probe = keyProbe(operation.keyedGroup);
        await probe.read(await transmit(probe, () => undefined), attempt.origin);
      }
      const response = await transmit(operation, () => (attempt.sent = true));
      if (response.headers.has("quorate-reason")) throw await readError(response, operation.feature);
      return { attempt, value: await operation.read(response, attempt.origin) };
    } catch (error) {
      if (reasonOf(error) === "TOKEN_INVALID") credentials?.evict?.();
      const typed = error instanceof QuorateError || error instanceof RejectionError || error instanceof TrapError;
      return { attempt, error: typed ? error : unreachable(attempt.origin, error) };
    }
  }
}
