// Commands and queries, each of which can travel as an HTTP request or on a `Batch` stream.

import { keyHeader, namePath } from "./arguments.js";
import type { QueryOptions } from "./options.js";
import { type Route, routeParameters } from "./range-map.js";
import { type Operation, readResult, type Result } from "./wire.js";

/** The values of the protobuf enum `Consistency`. */
const CONSISTENCY_NUMBERS = new Map([
  ["linearizable", 1],
  ["local", 2],
  ["lease", 3],
  ["bounded", 4],
]);

const decoder = new TextDecoder();

/** A command's place in a session. */
export interface Ticket {
  /** `answeredBelow` advances between attempts. */
  readonly session: { readonly term: bigint; readonly number: bigint; readonly answeredBelow: number };
  readonly sequence: number;
}

export abstract class GroupRequest implements Operation<Result> {
  readonly method = "POST";
  readonly read = readResult;
  abstract readonly path: string;
  /** Whether a `Batch` stream can express the request. */
  abstract readonly batchable: boolean;
  /** Whether the request should go to the group's leader, if that is known. */
  abstract readonly prefersLeader: boolean;
  readonly group: string;

  constructor(
    group: string,
    readonly body: Uint8Array<ArrayBuffer>,
    readonly route: Route | undefined,
  ) {
    this.group = namePath(group);
  }

  /** Whether the node would look for a routing key in the payload, which only the HTTP API does. */
  get hasImplicitRoute(): boolean {
    return !this.route && isTyped(this.body);
  }

  protected url(resource: string, parameters: Record<string, string> = {}): string {
    const query = new URLSearchParams({ ...parameters, ...routeParameters(this.route) }).toString();
    return `/v1/groups/${this.group}/${resource}${query && "?"}${query}`;
  }
}

export class Command extends GroupRequest {
  readonly prefersLeader = true;
  readonly command: "deduplicated" | "at-most-once";
  readonly ticket: Ticket | undefined;
  readonly idempotencyKey: string | undefined;

  /** @param deduplication A ticket or an idempotency key. */
  constructor(group: string, body: Uint8Array<ArrayBuffer>, route: Route | undefined, deduplication?: Ticket | string) {
    super(group, body, route);
    this.command = deduplication === undefined ? "at-most-once" : "deduplicated";
    if (typeof deduplication === "string") this.idempotencyKey = deduplication;
    else this.ticket = deduplication;
  }

  get path(): string {
    return this.url("commands");
  }

  get keyedGroup(): string | undefined {
    return this.idempotencyKey === undefined ? undefined : this.group;
  }

  /** The route selects the record of an idempotency key, so it must be the same on every transport. */
  get batchable(): boolean {
    return this.idempotencyKey === undefined || !this.hasImplicitRoute;
  }

  override get hasImplicitRoute(): boolean {
    return !this.ticket && super.hasImplicitRoute;
  }

  headers(): Record<string, string> {
    if (this.idempotencyKey !== undefined) return { "idempotency-key": keyHeader(this.idempotencyKey) };
    if (!this.ticket) return {};
    const { session, sequence } = this.ticket;
    return {
      "quorate-ticket": `${session.term}.${session.number}.${sequence}`,
      "quorate-answered-below": String(session.answeredBelow),
    };
  }
}

export class Query extends GroupRequest {
  readonly #consistency: string;
  readonly maxStalenessMs: number | undefined;

  constructor(group: string, body: Uint8Array<ArrayBuffer>, route: Route | undefined, options: QueryOptions) {
    super(group, body, route);
    this.#consistency = options.consistency ?? "linearizable";
    this.maxStalenessMs = options.maxStalenessMs;
  }

  get path(): string {
    const parameters: Record<string, string> = { consistency: this.#consistency };
    if (this.maxStalenessMs !== undefined) parameters.max_staleness_ms = String(this.maxStalenessMs);
    return this.url("queries", parameters);
  }

  /** Zero for an unknown level. */
  get consistencyNumber(): number {
    return CONSISTENCY_NUMBERS.get(this.#consistency) ?? 0;
  }

  /** Malformed options go over HTTP, where the node explains what is wrong with them. */
  get batchable(): boolean {
    const { maxStalenessMs = 0 } = this;
    return this.consistencyNumber !== 0 && Number.isSafeInteger(maxStalenessMs) && maxStalenessMs >= 0;
  }

  get prefersLeader(): boolean {
    return this.#consistency === "linearizable" || this.#consistency === "lease";
  }
}

/** Whether a payload is JSON that names a method, as the requests of typed plugins are. */
function isTyped(payload: Uint8Array): boolean {
  const text = decoder.decode(payload);
  try {
    return /^\s*\{/.test(text) && typeof (JSON.parse(text) as { method?: unknown }).method === "string";
  } catch {
    return false;
  }
}
