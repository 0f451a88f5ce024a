// The TypeScript plugin of `cargo xtask bench messages`. Keep it equivalent to `account` in ../restate/counter.ts.

import { z } from "zod";
import { machine, remote, table } from "./quorate/index.ts";

const RECEIVER = "pairs-1";

const byName = { args: { name: z.string() }, result: z.int(), routingKey: "name" } as const;
const withId = { ...byName, args: { name: z.string(), id: z.int() } };
const add = remote("add", byName);
const credit = remote("credit", withId);

interface Counters {
  get(name: string): number | undefined;
  put(name: string, total: number): void;
}

function change(counters: Counters, name: string, amount: number): number {
  const total = (counters.get(name) ?? 0) + amount;
  counters.put(name, total);
  return total;
}

export default machine({
  tables: { counters: table(z.string(), z.int()) },
  events: { completed: { id: z.int() } },
})
  .command("add", byName, (ctx, { name }) => change(ctx.db.counters, name, 1))
  .command("credit", withId, (ctx, { name, id }) => {
    ctx.emit("completed", { id });
    return change(ctx.db.counters, name, 1);
  })
  .command("transfer", withId, (ctx, { name, id }) => {
    ctx.send(RECEIVER, credit({ name, id }));
    return change(ctx.db.counters, name, -1);
  })
  .callback("added", { args: { id: z.int() }, of: add }, (ctx, { id }, outcome) => {
    if (outcome.status === "applied") ctx.emit("completed", { id });
  })
  .command("transferConfirmed", withId, (ctx, { name, id }) => {
    ctx.send(RECEIVER, add({ name }), "added", { id });
    return change(ctx.db.counters, name, -1);
  })
  .query("get", byName, (ctx, { name }) => ctx.db.counters.get(name) ?? 0);
