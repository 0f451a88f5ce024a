// The commands with which an operator retries or cancels a failing call.

import { Forbidden } from "./access.ts";
import { Mismatch } from "./errors.ts";
import type { Host } from "./host.ts";
import { encodeRoute, text } from "./keys.ts";
import type { Scheduler } from "./scheduler.ts";

export function requireOperator(host: Host, method: string): void {
  const role = host.caller()?.role;
  if (role !== undefined && role !== "publish" && role !== "admin") {
    throw new Forbidden("FORBIDDEN", `${method} needs the publish role`);
  }
}

/** Returns whether the call was failing. */
export function operate(
  host: Host,
  scheduler: Scheduler,
  method: "$retry" | "$cancel",
  args: Record<string, unknown>,
  nowMs: number,
): boolean {
  const { key, id } = args;
  if (!isText(key) || !isText(id) || Object.keys(args).length !== 2) {
    throw new Mismatch("expected the strings `key` and `id`");
  }
  const route = encodeRoute(host.range, key);
  if (method === "$retry") return scheduler.retryFailing(route, text(id), nowMs);
  return scheduler.cancelFailing(route, text(id));
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value.isWellFormed();
}
