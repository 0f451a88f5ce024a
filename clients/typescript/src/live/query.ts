// Live queries. Any node routes and forwards one, so they need no range map.

import type { Attempt } from "../attempt.js";
import type { Call } from "../call.js";
import { link, onAbort } from "../cancellation.js";
import type { Cluster } from "../cluster.js";
import { QuorateError, reasonOf, unreachable } from "../errors.js";
import type { LiveOptions } from "../options.js";
import { rangeId, type Route, routeParameters } from "../range-map.js";
import type { LiveItem, QueryState } from "../results.js";
import { isBusy, isMisrouted, isTokenError, isTransient, retryAfterMs } from "../retry.js";
import type { Credentials } from "../token.js";
import { backoffMs, race, slowBackoffMs } from "../waiting.js";
import { type Operation, toBase64 } from "../wire.js";
import type { Connection, Received } from "./connection.js";
import { readEvents } from "./events.js";
import type { Lane } from "./sockets.js";

/** Retried only after an answer: a node may still count the previous stream, and the token's source may recover. */
const RECONNECT_REASONS = new Set(["QUOTA_EXCEEDED", "TOKEN_MISSING"]);
/** With this delay, a user's 100 refused queries stay below the default limit on the user's requests. */
const REFUSAL_DELAY_MS_MAX = 10_000;
/** A delay after a refusal is at least this for each unconnected query, or the first retries would exceed that limit. */
const REFUSAL_DELAY_MS_PER_QUERY = 100;
/** A connection that has lasted this long resets the backoff. */
const STABLE_MS = 2_000;
/** A node accepts socket messages of 32 KiB. This leaves room for the other fields. */
const SOCKET_CHARACTERS_MAX = 31 * 1_024;

function mayPass(error: unknown): boolean {
  // An empty token means that the user has signed out.
  if (error instanceof QuorateError && error.metadata.token === "empty") return false;
  const lacksConnection = error instanceof QuorateError && error.metadata.limit === "browser_connections";
  return isTransient(error) || RECONNECT_REASONS.has(reasonOf(error)) || lacksConnection;
}

/** Whether another node may do better. */
function blamesNode(error: unknown): boolean {
  return !(error instanceof QuorateError) || (isTransient(error) && !isBusy(error));
}

/** One live query, across all its connections. */
export class LiveQuery {
  readonly #cluster: Cluster;
  readonly #operation: Operation<Connection>;
  readonly #namesRange: boolean;
  readonly #options: LiveOptions;
  readonly #stop = new AbortController();
  /** The sockets on which this query is open, or has failed since its last connection. */
  #tried = new WeakSet<Lane>();
  /** Set while the query occupies one of a browser's connections. */
  #releaseStream: (() => void) | undefined;
  /** The token of the last attempt, to evict it if the stream ends because it has expired. */
  #credentials: Credentials | undefined;
  /** Failures since a connection last outlived its first answer. */
  #failures = 0;
  #state: QueryState | undefined;
  #reason = "";

  constructor(
    cluster: Cluster,
    groupPath: string,
    body: Uint8Array<ArrayBuffer>,
    route: Route | undefined,
    options: LiveOptions,
  ) {
    const query = new URLSearchParams(routeParameters(route)).toString();
    const path = `${groupPath}/live${query && "?"}${query}`;
    this.#cluster = cluster;
    this.#operation = {
      method: "POST",
      path,
      body,
      feature: "live queries",
      divert: (call, attempt, credentials) => {
        this.#credentials = credentials;
        return this.#openOnSocket(path, body, call, attempt, credentials.token);
      },
      read: (response, origin) => readEvents(response, origin, cluster.liveIdleMs),
    };
    this.#namesRange = rangeId(groupPath) !== undefined;
    this.#options = { ...options };
  }

  async *items(): AsyncGenerator<LiveItem, undefined> {
    const { signal } = this.#stop;
    onAbort(signal, link(this.#stop, [this.#cluster.closed, this.#options.signal]));
    let connection: Connection | undefined;
    let previous: string | undefined;
    onAbort(signal, () => {
      connection?.close();
      this.#releaseStream?.();
      this.#cluster.monitor.set(this, "idle");
    });
    try {
      this.#report("connecting");
      for (let ending: unknown; ;) {
        this.#cluster.connectingQueries++;
        connection = await this.#connect(connection !== undefined, ending).finally(
          () => this.#cluster.connectingQueries--,
        );
        this.#report("live");
        if (this.#options.isHook) previous = undefined;
        let answer: Received | Error = connection.first;
        for (; !(answer instanceof Error); answer = await this.#receive(connection)) {
          signal.throwIfAborted();
          if (answer.identity !== previous) yield answer.item;
          previous = answer.identity;
        }
        connection.close();
        if (blamesNode(answer)) this.#cluster.avoid(connection.origin);
        ending = answer;
      }
    } catch (error) {
      this.#options.signal?.throwIfAborted();
      if (!signal.aborted || !connection) throw error;
    } finally {
      // A connection may have opened just after the abort.
      connection?.close();
      this.#stop.abort();
    }
  }

  #report(state: QueryState, error?: QuorateError): void {
    this.#stop.signal.throwIfAborted();
    if (state === this.#state && reasonOf(error) === this.#reason) return;
    [this.#state, this.#reason] = [state, reasonOf(error)];
    if (!this.#options.isHook) this.#cluster.monitor.set(this, state);
    this.#options.onState?.(state, error);
  }

  #keyHasMoved(error: unknown): boolean {
    return !this.#namesRange && reasonOf(error) === "WRONG_RANGE";
  }

  /** Connects, or reconnects after a stream's `ending`. Throws if an obstacle lasts and there is no `onState`. */
  async #connect(isReconnect: boolean, ending: unknown): Promise<Connection> {
    const { signal } = this.#stop;
    let [delayMs, refusals] = [isReconnect ? backoffMs(this.#failures++) + retryAfterMs(ending) : 0, 0];
    for (;;) {
      if (delayMs > 0) await race([], signal, delayMs);
      const call = this.#cluster.call({ ...this.#options, signal });
      try {
        return await call.run(() => this.#open(call));
      } catch (error) {
        const passes = call.expired || mayPass(error) || this.#keyHasMoved(error);
        if (!(error instanceof QuorateError) || !(this.#options.onState ?? (isReconnect && passes))) throw error;
        const { tokens, connectingQueries } = this.#cluster;
        const isSignedOut = tokens.isSignedOut || (isTokenError(error) && !tokens.isRenewable);
        this.#report(isSignedOut ? "signed-out" : isReconnect ? "reconnecting" : "connecting", error);
        // Renewals have a backoff of their own.
        const isQuick = isTransient(error) || this.#keyHasMoved(error) || (isTokenError(error) && tokens.isRenewable);
        delayMs = isQuick
          ? backoffMs(this.#failures++)
          : slowBackoffMs(refusals++, REFUSAL_DELAY_MS_MAX, connectingQueries * REFUSAL_DELAY_MS_PER_QUERY);
        delayMs += retryAfterMs(error);
      }
    }
  }

  async #open(call: Call): Promise<Connection> {
    for (;;) {
      try {
        return await this.#cluster.send(this.#operation, call);
      } catch (error) {
        if (!this.#keyHasMoved(error) || !call.canRetry) throw error;
        await race([], call.signal, backoffMs(this.#failures++));
      }
    }
  }

  /** Returns `undefined` if the query needs a request of its own. */
  async #openOnSocket(
    path: string,
    body: Uint8Array,
    call: Call,
    attempt: Attempt,
    token: string | undefined,
  ): Promise<Connection | undefined> {
    const fits = Math.max(path.length + (body.length * 4) / 3, token?.length ?? 0) <= SOCKET_CHARACTERS_MAX;
    const lane = fits ? this.#cluster.sockets.choose(attempt.origin, path, this.#tried) : undefined;
    if (lane) {
      this.#tried.add(lane);
      attempt.node = lane.origin;
      const socket = await race([lane.ready], attempt.signal);
      const rethrow = (error: unknown): never => {
        if (!blamesNode(error)) this.#tried.delete(lane);
        throw error;
      };
      // Without a callback, the caller relies on the deadline.
      if (socket && this.#options.onState) call.queues = [...call.queues, socket];
      const connection = await socket
        ?.open({ path, request: toBase64(body) }, token, call, attempt.signal)
        .finally(() => (call.queues = call.queues.filter((queue) => queue !== socket)))
        .catch(rethrow);
      if (connection) {
        this.#tried = new WeakSet([lane]);
        this.#releaseStream?.();
        this.#releaseStream = undefined;
        return { ...connection, next: () => connection.next().catch(rethrow) };
      }
      attempt.node = attempt.origin;
    }
    attempt.signal.throwIfAborted();
    try {
      this.#releaseStream ??= this.#cluster.reserveWatch();
    } catch (error) {
      // The next address may accept a socket.
      this.#cluster.avoid(attempt.origin);
      throw error;
    }
    return undefined;
  }

  /** Returns the next answer, or the error because of which the connection must be replaced. */
  async #receive(connection: Connection): Promise<Received | Error> {
    const startedMs = performance.now();
    try {
      const answer = await connection.next();
      this.#failures = 0;
      return answer;
    } catch (cause) {
      if (performance.now() - startedMs > STABLE_MS) this.#failures = 0;
      const error = cause instanceof QuorateError ? cause : unreachable(connection.origin, cause);
      // Reconnecting renews a refused token and finds the key's range, or fails if the cause is lasting.
      const mayRecover = mayPass(error) || isMisrouted(error) || isTokenError(error);
      if (!mayRecover && !this.#options.onState) throw error;
      if (isTokenError(error)) this.#credentials?.report(error);
      // A moved key is routine. If the group is gone, the next attempt reports that.
      this.#report("reconnecting", isMisrouted(error) ? undefined : error);
      return error;
    }
  }
}
