import { routingKey } from "./arguments.js";
import { link, onAbort } from "./cancellation.js";
import type { Cluster } from "./cluster.js";
import { invalid, QuorateError, reasonOf } from "./errors.js";
import type { WatchOptions } from "./options.js";
import { routeParameters } from "./range-map.js";
import type { WatchItem } from "./results.js";
import { isTransient } from "./retry.js";
import { readStream, type Stream } from "./stream.js";
import { backoffMs, race } from "./waiting.js";
import type { Operation } from "./wire.js";

function operation(path: string, options: WatchOptions): Operation<Stream> {
  const query = new URLSearchParams();
  if (options.after !== undefined) query.set("after", options.after);
  if (options.afterIndex !== undefined) query.set("after_index", String(options.afterIndex));
  if (options.fromOldest) query.set("from_oldest", "true");
  if (options.consumer !== undefined) query.set("consumer", options.consumer);
  if (query.size > 1) {
    throw invalid(
      "the watch has several starting points",
      "set only one of after, afterIndex, fromOldest and consumer",
    );
  }
  if (typeof options.topics === "string") throw invalid("`topics` is a string", "pass an array of topics");
  for (const topic of options.topics ?? []) query.append("topic", topic);
  query.set("progress", "true");
  const route = options.key === undefined ? undefined : { key: routingKey(options.key), before: false };
  for (const [name, value] of Object.entries(routeParameters(route))) query.set(name, value);
  return { method: "GET", path: `${path}/events?${query.toString()}`, read: readStream };
}

/** A node before 0.4.0 refuses the key filter. It serves all events instead, as it does over gRPC. */
async function connect(
  path: string,
  options: WatchOptions,
  send: (operation: Operation<Stream>) => Promise<Stream>,
): Promise<Stream> {
  const filtered = operation(path, options);
  try {
    return await send(filtered);
  } catch (error) {
    if (options.key === undefined || reasonOf(error) !== "INVALID_ARGUMENT") throw error;
    return send(operation(path, { ...options, key: undefined }));
  }
}

/**
 * A group's events, in order and without duplicates. The watch resumes on the next node whenever its connection fails.
 *
 * Iteration ends when the watch or its client is closed, and leaving a `for await` loop closes the watch. A permanent
 * failure, such as `EVENTS_GONE`, throws a `QuorateError`.
 */
export class Watch implements AsyncIterableIterator<WatchItem, undefined> {
  readonly #cluster: Cluster;
  readonly #path: string;
  readonly #options: WatchOptions;
  readonly #stop = new AbortController();
  readonly #items = this.#read();
  #stream: Stream | undefined;
  #cursor = "";

  private constructor(cluster: Cluster, path: string, options: WatchOptions) {
    this.#cluster = cluster;
    this.#path = path;
    this.#options = { ...options, key: options.key === undefined ? undefined : routingKey(options.key) };
    onAbort(this.#stop.signal, cluster.reserveWatch());
    onAbort(this.#stop.signal, link(this.#stop, [cluster.closed, options.signal]));
    onAbort(this.#stop.signal, () => this.#stream?.close());
  }

  /** @internal */
  static async open(cluster: Cluster, path: string, options: WatchOptions): Promise<Watch> {
    const watch = new Watch(cluster, path, options);
    try {
      watch.#attach(await connect(path, watch.#options, (request) => cluster.request(request, options)));
      return watch;
    } catch (error) {
      watch.close();
      throw error;
    }
  }

  /** The cursor after the last item that was read. Pass it as `after` to continue in a new watch. */
  get cursor(): string {
    return this.#cursor;
  }

  /** Whether the watch reads retained events, and therefore has no gaps. */
  get retained(): boolean {
    return this.#stream?.retained ?? false;
  }

  /** Closes the connection, and ends a pending `next`. */
  close(): void {
    this.#stop.abort();
  }

  /** Waits for the next item. */
  next(): Promise<IteratorResult<WatchItem, undefined>> {
    return this.#items.next();
  }

  /** Closes the watch. `for await` calls this method. */
  return(): Promise<IteratorResult<WatchItem, undefined>> {
    this.close();
    return this.#items.return(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async *#read(): AsyncGenerator<WatchItem, undefined> {
    try {
      for (let failures = 0; this.#stream; failures++) {
        for (let item; (item = await this.#receive(this.#stream)); failures = 0) {
          if (item.type !== "gap") this.#cursor = item.cursor;
          if (item.type !== "progress" || this.#options.progress) yield item;
        }
        this.#stream.close();
        this.#cluster.avoid(this.#stream.origin);
        await this.#resume(failures);
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) throw error;
      this.#options.signal?.throwIfAborted();
    } finally {
      this.close();
    }
  }

  /** Returns `undefined` if the stream must be replaced. */
  async #receive(stream: Stream): Promise<WatchItem | undefined> {
    try {
      const message = await race([stream.next()], this.#stop.signal, this.#cluster.watchIdleMs);
      return message?.type === "started" ? undefined : message;
    } catch (error) {
      this.#stop.signal.throwIfAborted();
      if (error instanceof QuorateError && !isTransient(error) && error.reason !== "TOKEN_INVALID") throw error;
      return undefined;
    }
  }

  async #resume(failures: number): Promise<void> {
    const { signal } = this.#stop;
    const resume = { topics: this.#options.topics, key: this.#options.key, after: this.#cursor };
    for (;;) {
      await race([], signal, backoffMs(failures++));
      const call = this.#cluster.call({ ...this.#options, signal });
      try {
        this.#attach(await call.run(() => connect(this.#path, resume, (request) => this.#cluster.send(request, call))));
        return;
      } catch (error) {
        if (!call.expired && !isTransient(error)) throw error;
      }
    }
  }

  #attach(stream: Stream): void {
    this.#stream = stream;
    this.#cursor = stream.cursor;
    if (this.#stop.signal.aborted) stream.close();
  }
}
