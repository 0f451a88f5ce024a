// The probe's table with indexes.

import { z } from "zod";
import { machine, page, pageArgs, table, unique } from "./quorate/index.ts";

const Order = z
  .object({ status: z.string(), total: z.int64(), paid: z.boolean(), code: z.string().optional() })
  .meta({ id: "Order" });
const indexed = table(z.int(), Order, {
  indexes: { byStatus: ["status", "total"], byCode: unique(["code"]), byPaid: ["paid"] },
});

const route = z.string();
const routed = { routingKey: "route" } as const;
const paged = { ...routed, result: page(indexed) };
const total = z.int64().optional();
const ByStatus = {
  route,
  status: z.string().optional(),
  gt: total,
  gte: total,
  lt: total,
  lte: total,
  reverse: z.boolean().optional(),
  ...pageArgs,
};

export const orders = machine({ tables: { orders: indexed } })
  .command("putOrder", { ...routed, args: { route, id: z.int(), order: Order } }, (ctx, { id, order }) =>
    ctx.db.orders.put(id, order),
  )
  .command("deleteOrder", { ...routed, args: { route, id: z.int() } }, (ctx, { id }) => ctx.db.orders.delete(id))
  .command("fillOrders", { ...routed, args: { route, start: z.int(), count: z.int() } }, (ctx, { start, count }) => {
    for (let id = start; id < start + count; id++) {
      ctx.db.orders.put(id, { status: `s${id % 10}`, total: BigInt(id), paid: id % 2 === 0, code: `c${id}` });
    }
  })
  .query("orders", { ...paged, args: { route, ...pageArgs } }, (ctx, args) => ctx.db.orders.page(args))
  .query("ordersByStatus", { ...paged, args: ByStatus }, (ctx, { status, gt, gte, lt, lte, reverse, after, limit }) => {
    const parts = (bound: bigint | undefined) => (bound === undefined ? undefined : ([status ?? "", bound] as const));
    const prefix = status === undefined ? undefined : ([status] as const);
    const bounds = { gt: parts(gt), gte: parts(gte), lt: parts(lt), lte: parts(lte) };
    return ctx.db.orders.byStatus.page({ prefix, ...bounds, reverse, after, limit });
  })
  .query("ordersByPaid", { ...paged, args: { route, paid: z.boolean(), ...pageArgs } }, (ctx, { paid, after, limit }) =>
    ctx.db.orders.byPaid.page({ prefix: [paid], after, limit }),
  )
  .query(
    "orderByCode",
    { ...routed, args: { route, code: z.string() }, result: Order.optional() },
    (ctx, { code }) => ctx.db.orders.byCode.get(code)?.value,
  );
