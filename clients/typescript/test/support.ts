import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo, Server } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";

assert(process.env.QUORATE_PLUGINS, "set QUORATE_PLUGINS, or run `cargo xtask clients test typescript`");
export const COUNTER = join(process.env.QUORATE_PLUGINS, "counter.wasm");
export const PROBE = join(process.env.QUORATE_PLUGINS, "probe-rust.wasm");
export const RETAINED = { limits: { event_retention_ms: 3_600_000n } };
/** Bounds every step, generously enough for a slow machine that compiles a plugin. */
export const STEP_TIMEOUT_MS = 300_000;
/** A loopback address of this process, on which all ports are free. */
export const OWN_HOST = `127.${1 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`;

/** Listens on a free loopback port until the test ends, and returns the address. */
export async function listen(t: TestContext, server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
