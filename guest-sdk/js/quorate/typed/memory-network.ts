// Delivers messages between the groups and endpoints of a unit test.

import { NO_BYTES } from "./binary.ts";
import { ENDPOINT_PREFIX } from "./http.ts";
import {
  encodeResponse,
  type Pending,
  type RawAnswer,
  type TestRequest,
  type TestResponse,
} from "./memory-messages.ts";
import type { Caller } from "./types.ts";

const DEFAULT_TENANT = "test";
/** Ends a loop of messages. */
const DELIVERIES_MAX = 10_000;

/** What a network needs from a harness. It names no class, because each plugin has its own copy of the SDK. */
export interface Port {
  host: { name: string; outbox: readonly Pending[] };
  receive: (caller: Caller, command: Uint8Array) => RawAnswer;
  /** Removes a message from the outbox, and schedules its callback. */
  settle: (message: Pending, answer: RawAnswer) => void;
  runDueCalls: () => void;
}

const qualified = (name: string, tenant: string) => (name.includes("/") ? name : `${tenant}/${name}`);

/** Connects harnesses. A name without a tenant belongs to the tenant `test`. Tenants need no grants. */
export class Network {
  readonly #groups = new Map<string, Port>();
  readonly #endpoints = new Map<string, (request: TestRequest) => TestResponse>();

  constructor(groups: Record<string, { "~port": Port }> = {}) {
    for (const [name, group] of Object.entries(groups)) this.join(name, group);
  }

  /** Gives a harness the name `NAME` or `TENANT/NAME`. It replaces any group of that name. */
  join(name: string, { "~port": port }: { "~port": Port }): this {
    port.host.name = qualified(name, DEFAULT_TENANT);
    this.#groups.set(port.host.name, port);
    return this;
  }

  /** Answers the requests to an endpoint. A status that a gateway would keep retrying gives the outcome `unknown`. */
  serve(endpoint: string, respond: (request: TestRequest) => TestResponse): this {
    this.#endpoints.set(endpoint, respond);
    return this;
  }

  /**
   * Delivers messages and runs callbacks until only messages to absent names remain, and returns how many it delivered.
   * Each round of callbacks advances its group's time by 10 ms. Throws the error of a callback or an endpoint's
   * function, and after 10,000 messages.
   */
  deliver(): number {
    for (let count = 0; ;) {
      const before = count;
      for (const sender of this.#groups.values()) {
        sender.runDueCalls();
        for (const message of [...sender.host.outbox]) {
          const answer = this.#run(sender, message);
          if (!answer) continue;
          sender.settle(message, answer);
          if (++count > DELIVERIES_MAX) throw new Error(`more than ${DELIVERIES_MAX} messages; do they form a loop?`);
        }
      }
      if (count === before) return count;
    }
  }

  #run(sender: Port, { view: { to, request }, command }: Pending): RawAnswer | undefined {
    const [tenant = "", name = ""] = sender.host.name.split("/");
    const receiver = qualified(to, tenant);
    const caller = {
      tenant,
      name: `group:${receiver.startsWith(`${tenant}/`) ? name : sender.host.name}`,
      role: "group",
    };
    if (!request) return this.#groups.get(receiver)?.receive(caller, command);
    const respond = this.#endpoints.get(to.slice(ENDPOINT_PREFIX.length));
    if (!respond) return undefined;
    const response = respond(request);
    const isRetried = response.status === 429 || response.status >= 500;
    return isRetried ? ["unknown", NO_BYTES] : ["reply", encodeResponse(response)];
  }
}
