import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { OutcomeUnknownError, QuorateError, reasonOf } from "./errors.js";
import { type ListedRanges, rangeId, RangeMap, type Route } from "./range-map.js";
import { isClosedToUsers, isMisrouted, isOutcome } from "./retry.js";
import { SharedRequests } from "./shared.js";
import { movingBackoffMs, race } from "./waiting.js";
import { rpc } from "./wire.js";

const PAGE_RANGES = 1_000;
/** After this many refusals, a call fetches the map instead of following a long chain of redirects. */
const REFUSALS_PER_FETCH = 3;

/** Determines whether a command may go to another range after a lost response. */
export type Deduplication = "session" | "idempotency-key";

/** A client's range maps. Only a finalized cluster returns one, so no node can ignore a routing key. */
export class Router {
  readonly #cluster: Cluster;
  readonly #maps = new Map<string, RangeMap>();
  readonly #fetching = new SharedRequests();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Calls `send` with the name of the range that owns the key, until a range accepts the key. */
  async send<T>(
    group: string,
    route: Route | undefined,
    call: Call,
    send: (owner: string) => Promise<T>,
    deduplication?: Deduplication,
  ): Promise<T> {
    if (!route || rangeId(group) !== undefined) return send(group);
    let mayBeApplied = false;
    let stale: RangeMap | undefined;
    try {
      for (let refusals = 1; ; refusals++) {
        const map = await this.#map(group, call, stale);
        const owner = map.owner(route);
        let error;
        try {
          return await send(owner);
        } catch (thrown) {
          error = thrown;
        }
        if (error instanceof OutcomeUnknownError) {
          // The outcome of an idempotency key moves with the routing key. A session stays in its range, where only
          // WRONG_RANGE proves that no attempt was applied.
          mayBeApplied = deduplication === "idempotency-key";
          const settled =
            deduplication === "session" && !call.signal.aborted && reasonOf(error.cause) === "WRONG_RANGE";
          if (mayBeApplied || settled) error = error.cause;
        }
        // Without a map, nothing would confirm that the group does not exist.
        const hasMoved = this.#cluster.isUser ? reasonOf(error) === "WRONG_RANGE" : isMisrouted(error);
        if (!(error instanceof QuorateError && hasMoved && call.canRetry)) throw error;
        if (refusals >= REFUSALS_PER_FETCH) await race([], call.signal, movingBackoffMs());
        map.redirect(route, owner, error.metadata);
        stale = map.owner(route) === owner || refusals % REFUSALS_PER_FETCH === 0 ? map : undefined;
      }
    } catch (error) {
      const isFinal = isOutcome(error) && error !== call.signal.reason;
      throw mayBeApplied && !isFinal ? new OutcomeUnknownError(error) : error;
    }
  }

  /** Fails unless every node supports sharded groups. An older one would create an ordinary group. */
  async requireSupport(group: string, call: Call): Promise<void> {
    await this.#page(group, "", call).catch((error: unknown) => {
      if (reasonOf(error) !== "GROUP_NOT_FOUND") throw error;
    });
  }

  /** Returns a map other than `stale`, which other calls keep using in the meantime. */
  async #map(group: string, call: Call, stale: RangeMap | undefined): Promise<RangeMap> {
    for (;;) {
      // End users cannot list ranges. With an empty map, requests name the group, and the node routes them.
      if (this.#cluster.isUser) return new RangeMap(group, {});
      const map = this.#maps.get(group);
      if (map && map !== stale) return map;
      try {
        await this.#fetching.run(group, call, () => this.#fetch(group, call));
      } catch (error) {
        if (!isClosedToUsers(error)) throw error;
      }
    }
  }

  async #fetch(group: string, call: Call): Promise<void> {
    let listed = await this.#page(group, "", call);
    while (listed.nextPageToken) {
      const page = await this.#page(group, listed.nextPageToken, call);
      const ranges = [...(listed.ranges ?? []), ...(page.ranges ?? [])];
      listed = page.mapVersion === listed.mapVersion ? { ...page, ranges } : await this.#page(group, "", call);
    }
    this.#maps.set(group, new RangeMap(group, listed));
  }

  #page(name: string, pageToken: string, call: Call): Promise<ListedRanges> {
    const operation = rpc<ListedRanges>("Groups/Ranges", { name, pageToken, pageSize: PAGE_RANGES });
    return this.#cluster.send({ ...operation, feature: "sharded groups" }, call);
  }
}
