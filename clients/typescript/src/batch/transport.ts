import { origin } from "../arguments.js";
import type { Attempt } from "../attempt.js";
import type { Call } from "../call.js";
import { QuorateError, reasonOf } from "../errors.js";
import type { Batches } from "../platform/http.js";
import type { GroupRequest } from "../requests.js";
import { isQuorumTimeout } from "../retry.js";
import type { Result } from "../wire.js";
import { StreamPool } from "./pool.js";
import { REQUEST_BYTES_MAX, requestBytes } from "./stream.js";

/** During an election, nodes may name each other. */
const REDIRECTS_MAX = 2;
/** How long a group uses HTTP after its leader took no request, before a node is asked for the leader again. */
const FORWARDING_MS = 1_000;
const GROUPS_MAX = 65_536;

/** The origin of a group's leader, or the time until which nodes forward the group's requests. */
type Destination = string | { forwardUntilMs: number };

/** Sends requests on `Batch` streams, which nodes do not forward, and therefore tracks the leaders. */
export class BatchTransport implements Batches {
  readonly #pool: StreamPool;
  readonly #destinations = new Map<string, Destination>();

  constructor(ca: string | undefined) {
    this.#pool = new StreamPool(ca);
  }

  async send(
    request: GroupRequest,
    call: Call,
    attempt: Attempt,
    token: string | undefined,
  ): Promise<Result | undefined> {
    if (!request.batchable || requestBytes(request, call) > REQUEST_BYTES_MAX) return undefined;
    const { group } = request;
    let node = request.prefersLeader ? this.#start(group, attempt) : attempt.origin;
    for (let redirects = 0; node !== undefined && redirects <= REDIRECTS_MAX; redirects++) {
      attempt.signal.throwIfAborted();
      attempt.node = node;
      const stream = this.#pool.get(node, token);
      try {
        const result = await stream?.send(request, call, attempt);
        if (!result && node !== attempt.origin) {
          this.#remember(group, { forwardUntilMs: performance.now() + FORWARDING_MS });
        }
        return result;
      } catch (error) {
        // The node may be isolated. Behind a load balancer, a new connection reaches another one.
        if (isQuorumTimeout(error)) stream?.retire();
        const needsRoute = reasonOf(error) === "KEY_REQUIRED" && request.hasImplicitRoute;
        if (!needsRoute && reasonOf(error) !== "NOT_LEADER") throw error;
        attempt.sent = false;
        if (needsRoute) return undefined;
        // If no leader is known, HTTP waits for the election.
        node = this.redirect(group, attempt, error);
      }
    }
    return undefined;
  }

  redirect(group: string, attempt: Attempt, error?: unknown): string | undefined {
    const leader = namedLeader(error, attempt.origin.startsWith("https:"));
    if (leader) this.#remember(group, leader);
    else if (this.#destinations.get(group) === attempt.node) this.#destinations.delete(group);
    return leader;
  }

  close(): void {
    this.#pool.close();
  }

  #start(group: string, attempt: Attempt): string | undefined {
    const destination = this.#destinations.get(group) ?? attempt.origin;
    if (typeof destination === "string") return destination;
    if (performance.now() < destination.forwardUntilMs) return undefined;
    this.#destinations.delete(group);
    return attempt.origin;
  }

  #remember(group: string, destination: Destination): void {
    if (this.#destinations.size >= GROUPS_MAX) this.#destinations.clear();
    this.#destinations.set(group, destination);
  }
}

/** Returns the origin of the leader that a refusal names, unless its address is malformed. */
function namedLeader(error: unknown, tls: boolean): string | undefined {
  const address = error instanceof QuorateError && error.reason === "NOT_LEADER" && error.metadata.leader_address;
  try {
    return address && !address.includes("://") ? origin(address, tls) : undefined;
  } catch {
    return undefined;
  }
}
