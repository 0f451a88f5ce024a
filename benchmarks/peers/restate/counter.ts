// Virtual objects of Restate: `counter` matches the typed templates, and `account` matches ../transfers/machine.ts.
// Usage: node counter.js PORT NOTIFICATION_PORT

import { createServer } from "node:http2";
import { createServer as createTcpServer, type Socket } from "node:net";
import * as restate from "@restatedev/restate-sdk";
import type { ObjectContext, ObjectSharedContext } from "@restatedev/restate-sdk";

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

interface Transfer {
  name: string;
  id: number;
}

// The load generator learns of completed transfers through this connection, which costs Restate's nodes nothing.
let subscriber: Socket | undefined;
createTcpServer({ noDelay: true }, (socket) => {
  subscriber = socket.on("error", console.error);
  socket.write("\n");
}).listen(Number(process.argv[3]), "127.0.0.1");

async function change(ctx: ObjectContext, amount: number): Promise<number> {
  const total = ((await ctx.get<number>("total")) ?? 0) + amount;
  ctx.set("total", total);
  return total;
}

async function credit(ctx: ObjectContext, { id }: Transfer): Promise<number> {
  const total = await change(ctx, 1);
  subscriber?.write(`${String(id)}\n`);
  return total;
}

async function transfer(ctx: ObjectContext, args: Transfer): Promise<number> {
  const total = await change(ctx, -1);
  ctx.objectSendClient(account, `to-${args.name}`).credit(args);
  return total;
}

async function transferConfirmed(ctx: ObjectContext, { name }: Transfer): Promise<number> {
  const total = await change(ctx, -1);
  await ctx.objectClient(account, `to-${name}`).add();
  return total;
}

const account = restate.object({
  name: "account",
  handlers: {
    add: (ctx: ObjectContext): Promise<number> => change(ctx, 1),
    credit,
    transfer,
    transferConfirmed,
    // Exclusive, so that it waits for a credit that has been reported but not committed.
    get: (ctx: ObjectContext): Promise<number> => get(ctx),
  },
});

const handler = restate.createEndpointHandler({ services: [counter, account] });
createServer(handler).listen(Number(process.argv[2]), "127.0.0.1");
