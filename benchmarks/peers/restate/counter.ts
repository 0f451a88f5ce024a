// The counters of the typed templates, as a virtual object of Restate. Usage: node counter.js PORT

import { createServer } from "node:http2";
import type { ObjectContext, ObjectSharedContext } from "@restatedev/restate-sdk";

// The SDK needs this function as soon as it loads, and Node.js 20 lacks it.
(Promise as { withResolvers?: () => object }).withResolvers ??= (): object => {
  let resolve: unknown, reject: unknown;
  const promise = new Promise((...resolvers) => ([resolve, reject] = resolvers));
  return { promise, resolve, reject };
};
const restate = await import("@restatedev/restate-sdk");

async function get(ctx: ObjectSharedContext): Promise<number> {
  return (await ctx.get<number>("total")) ?? 0;
}

async function add(ctx: ObjectContext, { amount }: { amount: number }): Promise<number> {
  const total = ((await ctx.get<number>("total")) ?? 0) + amount;
  if (total < 0) throw new restate.TerminalError("A counter cannot be negative.");
  ctx.set("total", total);
  return total;
}

const counter = restate.object({ name: "counter", handlers: { add, get: restate.handlers.object.shared(get) } });
createServer(restate.createEndpointHandler({ services: [counter] })).listen(Number(process.argv[2]), "127.0.0.1");
