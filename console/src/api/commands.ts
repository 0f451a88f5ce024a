import { type Bytes, toHex } from "../bytes";
import { hasReason, namePath, READ_TIMEOUT_MS, request } from "./http";

const COMMAND_TIMEOUT_MS = 15_000;

/** A plugin's answer. The payload of a trap is its message. */
export interface Outcome {
  kind: "reply" | "rejection" | "trap";
  payload: Bytes;
  index: string;
}

/** Query parameters, such as `key` and `consistency`. */
type Parameters = Record<string, string>;

/** Returns the path of one of a group's routes. */
export function groupPath(group: string, resource: string, parameters: Parameters): string {
  const query = Object.entries(parameters).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return `v1/groups/${namePath(group)}/${resource}${query.length ? "?" : ""}${query.join("&")}`;
}

async function outcome(response: Response): Promise<Outcome> {
  return {
    kind: response.headers.get("quorate-outcome") as Outcome["kind"],
    index: response.headers.get("quorate-index") ?? "0",
    payload: new Uint8Array(await response.arrayBuffer()),
  };
}

/** Submits a command with an idempotency key, because a browser may silently resend a request. */
export async function submit(group: string, body: BodyInit, parameters: Parameters = {}): Promise<Outcome> {
  const send = (headers: Record<string, string>): Promise<Outcome> =>
    request(groupPath(group, "commands", parameters), { body, headers, timeoutMs: COMMAND_TIMEOUT_MS }).then(outcome);
  try {
    return await send({ "idempotency-key": toHex(crypto.getRandomValues(new Uint8Array(16))) });
  } catch (error) {
    // Keys are unavailable until an upgrade from 0.2 is finalized.
    if (hasReason(error, "NOT_FINALIZED")) return send({});
    throw error;
  }
}

export async function query(
  group: string,
  body: BodyInit,
  parameters: Parameters = {},
  signal?: AbortSignal,
): Promise<Outcome> {
  return outcome(await request(groupPath(group, "queries", parameters), { body, signal, timeoutMs: READ_TIMEOUT_MS }));
}

/** Whether a read failed because its group could not confirm that the result is current. */
export function lacksQuorum(error: unknown): boolean {
  return hasReason(error, "NO_QUORUM", "NOT_LEADER", "DEADLINE_EXCEEDED");
}

/** Runs a linearizable query. Without a quorum, it reads the node's own replica, and marks the outcome as stale. */
export async function queryOrStale(
  group: string,
  body: string,
  parameters: Parameters,
  signal?: AbortSignal,
): Promise<Outcome & { stale?: boolean }> {
  try {
    return await query(group, body, parameters, signal);
  } catch (error) {
    if (!lacksQuorum(error)) throw error;
    const local = await query(group, body, { ...parameters, consistency: "local" }, signal).catch(() => {
      throw error;
    });
    return { ...local, stale: true };
  }
}
