import { bytes, keyHeader, namePath } from "./arguments.js";
import type { Cluster } from "./cluster.js";
import { invalid, reasonOf } from "./errors.js";
import type {
  CallOptions,
  CreateConsumerOptions,
  FollowOptions,
  Payload,
  QueryOptions,
  SubmitOptions,
  WatchOptions,
} from "./options.js";
import type { Answer, Consumer, FollowItem, Reply } from "./results.js";
import { isTransient } from "./retry.js";
import type { Sessions } from "./session.js";
import { backoffMs, race } from "./waiting.js";
import { Watch } from "./watch.js";
import { type Operation, readOutcome, rpc, withContent } from "./wire.js";

/** A handle to one group, from `Client.group`. Calls may run concurrently, and each can throw a `QuorateError`. */
export class Group {
  /** The group's name, as `tenant/name`. */
  readonly name: string;
  readonly #path: string;
  readonly #cluster: Cluster;
  readonly #sessions: Sessions;

  /** @internal */
  constructor(name: string, cluster: Cluster, sessions: Sessions) {
    this.name = name;
    this.#path = `/v1/groups/${namePath(name)}`;
    this.#cluster = cluster;
    this.#sessions = sessions;
  }

  /**
   * Submits a command, which is applied only once despite retries. Concurrent commands are applied in any order.
   *
   * @throws `RejectionError` or `TrapError` if the plugin rejected the command or crashed.
   * @throws `QuorateError` if the command was not applied.
   * @throws `OutcomeUnknownError` if the command may have been applied.
   */
  async submit(command: Payload, options: SubmitOptions = {}): Promise<Reply> {
    const operation: Operation<Reply> = {
      method: "POST",
      path: `${this.#path}/commands`,
      body: bytes(command),
      command: options.atMostOnce ? "at-most-once" : "deduplicated",
      read: readOutcome,
    };
    if (options.atMostOnce && this.#cluster.http.resends) {
      throw invalid("`atMostOnce` requires Node.js, because browsers resend requests", "use `idempotencyKey` instead");
    }
    if (options.idempotencyKey !== undefined) {
      if (options.atMostOnce) throw invalid("`idempotencyKey` conflicts with `atMostOnce`", "set only one of them");
      const headers = { "idempotency-key": keyHeader(options.idempotencyKey) };
      return this.#cluster.request({ ...operation, headers: () => headers, keyedGroup: this.name }, options);
    }
    if (options.atMostOnce) return this.#cluster.request(operation, options);
    return this.#cluster.call(options).run((call) => this.#sessions.send(this.name, operation, call));
  }

  /**
   * Runs a read-only query.
   *
   * @throws `RejectionError` or `TrapError` if the plugin rejected the query or crashed.
   */
  async query(query: Payload, options: QueryOptions = {}): Promise<Answer> {
    const parameters = new URLSearchParams({ consistency: options.consistency ?? "linearizable" });
    if (options.maxStalenessMs !== undefined) parameters.set("max_staleness_ms", String(options.maxStalenessMs));
    const path = `${this.#path}/queries?${parameters.toString()}`;
    const reply = await this.#cluster.request({ method: "POST", path, body: bytes(query), read: readOutcome }, options);
    return withContent(reply.payload, { index: reply.index });
  }

  /** Opens a watch. Once the promise resolves, the watch covers the events of all later commands. */
  watch(options: WatchOptions = {}): Promise<Watch> {
    return Watch.open(this.#cluster, this.#path, options);
  }

  /**
   * Yields a query's answer as a snapshot, and then every later event. If events are lost, it yields a new snapshot.
   *
   * Nothing is sent until the first iteration, which fails like `query`. After that, outages are retried indefinitely.
   * To stop, leave the loop, abort `options.signal` or close the client.
   */
  async *follow(query: Payload, options: FollowOptions = {}): AsyncGenerator<FollowItem, undefined> {
    const { topics, signal, timeoutMs, traceparent } = options;
    const request = bytes(query);
    let started = false;
    for (let restarts = 0; ; restarts++) {
      let watch;
      try {
        if (started) await race([], signal ?? this.#cluster.closed, backoffMs(restarts));
        // The watch opens first, so that no event falls between the snapshot and the stream.
        watch = await this.watch({ topics, signal, timeoutMs, traceparent });
        const { payload, index } = await this.query(request, { signal, timeoutMs, traceparent });
        started = true;
        yield withContent(payload, { type: "snapshot", index });
        for await (const item of watch) {
          if (item.type !== "event") break;
          restarts = 0;
          if (item.index > index) yield item;
        }
      } catch (error) {
        signal?.throwIfAborted();
        if (!started) throw error;
        if (this.#cluster.closed.aborted) return;
        if (!isTransient(error) && !["EVENTS_GONE", "CURSOR_UNKNOWN"].includes(reasonOf(error))) throw error;
      } finally {
        watch?.close();
      }
    }
  }

  /** Creates a consumer. Returns `false` if it already existed, possibly from a retried attempt. Requires retention. */
  async createConsumer(name: string, options: CreateConsumerOptions = {}): Promise<boolean> {
    const request = { name, fromOldest: options.fromOldest };
    return (await this.#consumers<{ created?: boolean }>("Create", request, options)).created ?? false;
  }

  /** Lists the group's consumers, sorted by name. */
  async listConsumers(options: CallOptions = {}): Promise<Consumer[]> {
    type Listed = Partial<Record<keyof Consumer, string>>;
    const { consumers = [] } = await this.#consumers<{ consumers?: Listed[] }>("List", {}, options);
    return consumers.map(({ name = "", cursor = "", pendingEvents = 0, pendingBytes = 0, oldestPendingMs }) => ({
      name,
      cursor,
      pendingEvents: Number(pendingEvents),
      pendingBytes: Number(pendingBytes),
      oldestPendingMs: oldestPendingMs === undefined ? undefined : Number(oldestPendingMs),
    }));
  }

  /** Acknowledges a consumer's events up to and including `cursor`. An earlier cursor has no effect. */
  async acknowledge(name: string, cursor: string, options: CallOptions = {}): Promise<void> {
    await this.#consumers("Acknowledge", { name, cursor }, options);
  }

  /** Deletes a consumer. Returns `false` if it did not exist, possibly because a retried attempt deleted it. */
  async deleteConsumer(name: string, options: CallOptions = {}): Promise<boolean> {
    return (await this.#consumers<{ deleted?: boolean }>("Delete", { name }, options)).deleted ?? false;
  }

  #consumers<T>(method: string, request: object, options: CallOptions): Promise<T> {
    return this.#cluster.request(rpc<T>(`Consumers/${method}`, { group: this.name, ...request }), options);
  }
}
