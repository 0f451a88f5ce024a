// A node before release 0.3.0 ignores idempotency keys, and would apply every retry.

import { reasonOf } from "./errors.js";
import { isClosedToUsers, isTransient } from "./retry.js";
import { type Operation, readError, rpc, unexpected } from "./wire.js";

/** Returns a request that fails on such a node, because it also lacks the `Consumers` routes. */
export function keyProbe(group: string): Operation<{ isUser: boolean }> {
  return { ...rpc("Consumers/List", { group }), read };
}

async function read(response: Response): Promise<{ isUser: boolean }> {
  if (!response.headers.has("quorate-reason")) {
    // These statuses come from a proxy that does not route the probe, and say nothing about the node.
    if (!response.ok && ![401, 403, 404, 405].includes(response.status)) throw unexpected(response);
    await response.body?.cancel();
    return { isUser: false };
  }
  const error = await readError(response, "idempotency keys");
  if (response.status === 404 && reasonOf(error) === "NOT_FINALIZED") throw error;
  if (isTransient(error) || !reasonOf(error)) throw error;
  return { isUser: isClosedToUsers(error) };
}
