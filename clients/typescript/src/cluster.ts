import { createHttp } from "#platform";
import { duration, origin } from "./arguments.js";
import { Attempt } from "./attempt.js";
import { Call } from "./call.js";
import {
  invalid,
  OutcomeUnknownError,
  QuorateError,
  reasonOf,
  RejectionError,
  timedOut,
  TrapError,
  unreachable,
} from "./errors.js";
import { keyProbe } from "./keys.js";
import { ConnectionMonitor } from "./live/monitor.js";
import { SocketPool } from "./live/sockets.js";
import type { CallOptions, ClientOptions } from "./options.js";
import type { Http } from "./platform/http.js";
import { GroupRequest } from "./requests.js";
import { isBusy, isClosedToUsers, isLost, isOutcome, isQuorumTimeout, isTransient, Retries } from "./retry.js";
import { type Credentials, TokenCache } from "./token.js";
import { race } from "./waiting.js";
import { type Operation, readError, requireReply } from "./wire.js";

const TIMEOUT_MS = 10_000;
const WATCH_IDLE_MS = 15_000;
/** A group may forget an end user's idempotency key after five minutes. A later retry could be applied again. */
const USER_RETRY_MS_MAX = 240_000;
/** The silence after which the next node is tried, unless a quarter of the timeout is shorter. */
const SILENCE_MS = 2_000;
/** Extends that time for large requests, such as plugins. */
const REQUEST_BYTES_PER_MS = 500;
/** Nodes report a missing quorum shortly before the deadline. No retry follows in this last part of the timeout. */
const QUORUM_MARGIN = 0.2;
/** The token callback may take this part of the timeout. A call that follows a timeout therefore invokes it again. */
const CALLBACK_SHARE = 0.9;

type Settled<T> = { attempt: Attempt } & ({ value: T } | { error: unknown });

/** Sends operations to the node that responded last, and fails over. Nodes forward HTTP requests to the leader. */
export class Cluster {
  readonly http: Http;
  readonly watchIdleMs: number;
  /** Set if the user overrides the limit that follows from a node's keep-alive interval. */
  readonly liveIdleMs: number | undefined;
  readonly tokens: TokenCache;
  readonly sockets: SocketPool;
  readonly monitor = new ConnectionMonitor();
  readonly closed: AbortSignal;
  /** Whether a node has identified the caller as an end user, who has no sessions, range maps or `Batch` streams. */
  isUser = false;
  /** The number of live queries that have no connection. */
  connectingQueries = 0;
  readonly #origins: string[];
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
    this.#timeoutMs = duration("timeoutMs", options.timeoutMs ?? TIMEOUT_MS);
    this.tokens = new TokenCache(options.token, this.#timeoutMs * CALLBACK_SHARE);
    this.watchIdleMs = duration("watchIdleMs", options.watchIdleMs ?? WATCH_IDLE_MS);
    this.liveIdleMs = options.watchIdleMs;
    this.closed = closed;
    this.http = createHttp({
      ca: typeof options.tls === "object" ? options.tls.ca : undefined,
      useProxy: options.useProxy ?? false,
      batch: options.batch ?? true,
    });
    this.sockets = new SocketPool(this.http, this.liveIdleMs, closed);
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

  /** Reserves a connection for a watch, or a live query without a socket, and returns the function that releases it. */
  reserveWatch(): () => void {
    if (this.#watches >= this.#watchesMax) {
      const message = `more than ${this.#watchesMax} watches and live queries would occupy all HTTP/1 connections of the browser`;
      const [cause, remedy] = [
        "watches, and live queries that cannot use a WebSocket, need a connection each",
        "use TLS, which enables HTTP/2, or combine several topics in one watch",
      ];
      throw new QuorateError("INVALID_ARGUMENT", message, cause, remedy, { limit: "browser_connections" });
    }
    this.#watches++;
    return () => this.#watches--;
  }

  /**
   * Retries an operation until it has a result, a retry is unsafe, or the call ends.
   *
   * A frozen node looks like a slow request. A silent attempt therefore stays open while the next node is tried, and
   * the first result wins. After a silence or a node's failure, attempts use `fetch`: a stream could lead to the same
   * node again, through a load balancer or a redirect.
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
    let mayBatch = !this.isUser;
    let waitMs = Infinity;
    const start = () => {
      if (this.isUser && operation.keyedGroup && Date.now() - call.startedAtMs > USER_RETRY_MS_MAX) {
        throw timedOut(USER_RETRY_MS_MAX);
      }
      const busy = [...pending.keys()].map((attempt) => attempt.node);
      while (this.#origins.length > 1 && busy.includes(origin)) origin = this.#after(origin);
      const attempt = new Attempt(origin, mayBatch && pending.size === 0);
      pending.set(attempt, this.#attempt(operation, call, attempt));
      waitMs = silenceMs;
    };
    try {
      call.signal.throwIfAborted();
      start();
      for (;;) {
        const settled = await race([...pending.values()], call.signal, waitMs);
        if (!settled) {
          // A full stream applies backpressure. It releases its queue if the node is frozen.
          if ([...pending.keys()].some((attempt) => attempt.queuedOn?.accepted)) continue;
          if (call.isQueued) continue;
          let mayStart = call.canRetry;
          for (const attempt of pending.keys()) {
            mayBatch = false;
            this.avoid(attempt.node);
            this.#redirect(operation, attempt);
            // Nothing was sent, so even an at-most-once command can move on, however little time is left.
            if (attempt.queuedOn) {
              mayStart = true;
              attempt.signal.abort();
              pending.delete(attempt);
              if (attempt.node === origin) origin = this.#after(origin);
            }
          }
          if (pending.size < pendingMax && mayStart) start();
          else waitMs = Infinity;
          continue;
        }
        const { attempt } = settled;
        pending.delete(attempt);
        if ("value" in settled) {
          if (attempt.node === attempt.origin) this.#preferred = attempt.origin;
          if (operation.keyedGroup) this.#acceptsKeys = true;
          return settled.value;
        }
        attempt.signal.abort();
        ambiguous ||= this.#mayHaveRun(attempt, settled.error);
        const configured = attempt.node === attempt.origin ? attempt.origin : undefined;
        const retry = retries.after(settled.error, configured, ambiguous || pending.size > 0);
        if (retry?.sameNode === false) this.avoid(attempt.node);
        if (settled.error instanceof QuorateError && !isBusy(settled.error)) {
          const leader = this.#redirect(operation, attempt, settled.error);
          mayBatch = !this.isUser && (leader !== undefined || retry?.sameNode === true);
        }
        if (!retry || (once && ambiguous)) throw settled.error;
        origin = retry.sameNode || !configured ? attempt.origin : this.#after(attempt.origin);
        const isTooLate = isQuorumTimeout(settled.error) && call.remainingMs < call.timeoutMs * QUORUM_MARGIN;
        waitMs = isTooLate ? Infinity : retry.delayMs;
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

  #redirect(operation: Operation<unknown>, attempt: Attempt, error?: unknown): string | undefined {
    return operation instanceof GroupRequest ? this.http.batches?.redirect(operation.group, attempt, error) : undefined;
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
    let credentials;
    try {
      credentials = await this.tokens.get(call, attempt.signal, operation);
      const value = await this.#transmit(operation, call, attempt, credentials);
      credentials.report();
      return { attempt, value };
    } catch (cause) {
      if (isClosedToUsers(cause)) this.isUser = true;
      const typed = cause instanceof QuorateError || cause instanceof RejectionError || cause instanceof TrapError;
      const error = typed ? cause : unreachable(attempt.node, cause);
      // A cancellation says nothing about the token.
      credentials?.report(attempt.signal.aborted ? unreachable(attempt.node, cause) : error);
      return { attempt, error };
    }
  }

  async #transmit<T>(operation: Operation<T>, call: Call, attempt: Attempt, credentials: Credentials): Promise<T> {
    const { token } = credentials;
    // The probe says nothing about a leader that is called directly.
    if (operation.keyedGroup && !this.#acceptsKeys && !this.isUser) {
      const probe = keyProbe(operation.keyedGroup);
      const response = await this.#fetch(probe, call, attempt, token, () => undefined);
      if ((await probe.read(response, attempt.origin)).isUser) this.isUser = true;
    } else if (attempt.mayBatch && operation instanceof GroupRequest) {
      const result = await this.http.batches?.send(operation, call, attempt, token);
      // A `GroupRequest` is an `Operation<Result>`.
      if (result) return requireReply(result) as T;
      if (attempt.refusedAsUser) this.isUser = true;
      attempt.node = attempt.origin;
    } else if (operation.divert) {
      const value = await operation.divert(call, attempt, credentials);
      if (value) return value;
    }
    const response = await this.#fetch(operation, call, attempt, token, () => (attempt.sent = true));
    if (response.headers.has("quorate-reason")) throw await readError(response, operation.feature);
    return operation.read(response, attempt.origin);
  }

  #fetch(
    operation: Operation<unknown>,
    call: Call,
    attempt: Attempt,
    token: string | undefined,
    onSend: () => void,
  ): Promise<Response> {
    const headers = {
      ...(call.traceparent && { traceparent: call.traceparent }),
      ...operation.headers?.(),
      ...(token && { authorization: `Bearer ${token}` }),
      "connect-timeout-ms": String(call.remainingMs),
    };
    const { method, path, body = null } = operation;
    return this.http.fetch(attempt.origin + path, { method, headers, body, signal: attempt.signal.toSignal() }, onSend);
  }
}
