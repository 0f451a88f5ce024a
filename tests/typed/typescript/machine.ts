// The probe that ../README.md specifies.

import { z } from "zod";
import { locales } from "./locales.ts";
import { messages } from "./messages.ts";
import { orders } from "./orders.ts";
import { platform } from "./platform.ts";
import { machine, page, pageArgs, table } from "./quorate/index.ts";
import { REFUSED, Row, rows } from "./shared.ts";
import { native, Values } from "./values.ts";

const Caller = z.object({ tenant: z.string().optional(), name: z.string(), role: z.string() }).meta({ id: "Caller" });
const Profile = z
  .object({ issuer: z.string(), subject: z.string(), org: z.string().optional(), note: z.string().optional() })
  .meta({ id: "Profile" });

const route = z.string();
const RowKey = { route, name: z.string(), number: z.int() };
const Run = { id: z.string(), failure: z.string().optional() };
const Fill = { route, name: z.string(), start: z.int(), count: z.int(), value: z.string() };
const Bound = z.object({ name: z.string(), number: z.int().optional() }).meta({ id: "Bound" });
const Paging = { reverse: z.boolean().optional(), ...pageArgs };
const bound = Bound.optional();
const List = { route, name: z.string().optional(), gt: bound, gte: bound, lt: bound, lte: bound, ...Paging };

function parts(bound: z.output<typeof Bound> | undefined): [string] | [string, number] | undefined {
  return bound && (bound.number === undefined ? [bound.name] : [bound.name, bound.number]);
}

export default machine({
  stateVersion: 1,
  tables: { rows, counters: table(z.string(), z.int()) },
  events: { echoed: Values, added: { name: z.string(), total: z.int() }, ran: { id: z.string(), attempt: z.int() } },
  rejections: {
    NEGATIVE: { description: "A counter cannot be negative.", data: { total: z.int() } },
    REFUSED,
  },
})
  .command("echo", { args: Values, result: Values }, (ctx, values) => {
    ctx.emit("echoed", values);
    return values;
  })
  .query("native", { args: Values, result: z.string() }, (_, values) => native(values))
  .command("add", { args: { name: z.string(), amount: z.int() }, result: z.int() }, (ctx, { name, amount }) => {
    const total = (ctx.db.counters.get(name) ?? 0) + amount;
    ctx.db.counters.put(name, total);
    ctx.emit("added", { name, total });
    return total < 0 ? ctx.reject("NEGATIVE", { total }) : total;
  })
  .command("fill", { args: Fill, routingKey: "route" }, (ctx, { name, start, count, value }) => {
    for (let offset = 0; offset < count; offset++) ctx.db.rows.put([name, start + offset], { value });
  })
  .command("remove", { args: RowKey, routingKey: "route" }, (ctx, key) => ctx.db.rows.delete([key.name, key.number]))
  .query("get", { args: RowKey, result: Row.optional(), routingKey: "route" }, (ctx, { name, number }) =>
    ctx.db.rows.get([name, number]),
  )
  .query("list", { args: List, result: page(rows), routingKey: "route" }, (ctx, args) => {
    const { name, gt, gte, lt, lte, reverse, after, limit } = args;
    const prefix = name === undefined ? undefined : ([name] as const);
    return ctx.db.rows.page({
      prefix,
      gt: parts(gt),
      gte: parts(gte),
      lt: parts(lt),
      lte: parts(lte),
      reverse,
      after,
      limit,
    });
  })
  .scheduled("run", { args: Run }, (ctx, { id, failure }) => {
    ctx.db.rows.put([id, ctx.attempt], { value: "ran" });
    ctx.emit("ran", { id, attempt: ctx.attempt });
    if (ctx.attempt <= 2 && failure === "reject") throw ctx.reject("REFUSED");
    if (ctx.attempt <= 2 && failure === "trap") throw new Error("the scheduled call crashed");
  })
  .command("plan", { args: { route, at: z.date(), ...Run }, routingKey: "route" }, (ctx, { id, at, failure }) =>
    ctx.schedule(id, at, "run", { id, failure }),
  )
  .command("cancel", { args: { route, id: z.string() }, routingKey: "route" }, (ctx, { id }) => ctx.cancel(id))
  .command("sign", { result: Caller.optional() }, (ctx) => ctx.caller())
  .query("whoami", { result: Caller.optional() }, (ctx) => ctx.caller())
  .command("note", { args: { text: z.string() }, access: ["user"] }, (ctx, { text }) =>
    ctx.db.rows.put([ctx.caller()?.subject ?? "", 0], { value: text }),
  )
  .query("profile", { result: Profile.optional(), access: ["user", "token"] }, (ctx) => {
    const { issuer, subject, claims } = ctx.caller() ?? {};
    if (issuer === undefined || subject === undefined) return undefined;
    const org = typeof claims?.org === "string" ? claims.org : undefined;
    return { issuer, subject, org, note: ctx.db.rows.get([subject, 0])?.value };
  })
  .command("keep", { args: { text: z.string() }, access: ["user"], routeByCaller: true }, (ctx, { text }) =>
    ctx.db.rows.put(["kept", 0], { value: text }),
  )
  .query("kept", { result: Row.optional(), access: ["user"], routeByCaller: true }, (ctx) =>
    ctx.db.rows.get(["kept", 0]),
  )
  .command("crash", {}, (ctx) => {
    ctx.log.info("about to crash");
    throw new Error("probe crashed");
  })
  .migrate({ from: 0 }, (ctx) => ctx.convert("rows", Row, ({ value }) => ({ value: `${value}!` })))
  .include(messages)
  .include(orders)
  .include(platform)
  .include(locales);
