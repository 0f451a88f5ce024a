// The order saga. A method can only name the callbacks above it, so read the steps upwards from `place`.

import { z } from "zod";
import { type Context, http, machine, table } from "./quorate/index.ts";
import { Stock } from "./stock.ts";

const Name = z.string().min(1).max(100);
const Purchase = { item: Name, quantity: z.int().min(1).max(1000), card: Name };
const Status = z.enum(["reserving", "charging", "confirming", "releasing", "paid", "unavailable", "declined"]);
/** `review` says why the saga stopped at its status, and needs a person. */
const State = { status: Status, review: z.string().optional() };
const Order = z.object({ ...Purchase, ...State });
type Order = z.infer<typeof Order>;

const shop = machine({
  tables: { orders: table(Name, Order) },
  events: { changed: { order: Name, ...State } },
  rejections: { DUPLICATE_ORDER: "An order with this ID exists." },
});

/** Changes and returns the current order. A callback runs under the routing key of the call that sent its message. */
function update(ctx: Context<typeof shop>, change: Partial<Order>): Order & { order: string } {
  const order = ctx.routingKey;
  const row = { ...ctx.db.orders.get(order), ...change } as Order;
  ctx.db.orders.put(order, row);
  ctx.emit("changed", { order, status: row.status, review: row.review });
  return { ...row, order };
}

export default shop
  .callback("confirmed", { of: Stock.confirm }, (ctx, _, { status }) => {
    update(ctx, status === "applied" ? { status: "paid" } : { review: status });
  })
  .callback("released", { of: Stock.release }, (ctx, _, { status }) => {
    update(ctx, status === "applied" ? { status: "declined" } : { review: status });
  })
  .callback("charged", { of: http }, (ctx, _, outcome) => {
    if (outcome.status === "unknown") {
      // The card may have been charged, so the reservation must stay.
      update(ctx, { review: "unknown" });
    } else if (outcome.status === "rejected") {
      update(ctx, { review: outcome.rejection.code });
    } else if (outcome.result.status === 201) {
      const { item, order } = update(ctx, { status: "confirming" });
      ctx.send("stock", Stock.confirm({ item, order }), "confirmed");
    } else if (outcome.result.status === 402) {
      const { item, order } = update(ctx, { status: "releasing" });
      ctx.send("stock", Stock.release({ item, order }), "released");
    } else update(ctx, { review: `HTTP ${outcome.result.status}` });
  })
  .callback("reserved", { of: Stock.reserve }, (ctx, _, outcome) => {
    if (outcome.status === "applied") {
      const { order, card } = update(ctx, { status: "charging" });
      const json = { order, card, amount: outcome.result.total };
      // A restore can make this callback run again. The service then recognizes the charge by its key.
      const headers = { "Idempotency-Key": `charge-${order}` };
      ctx.fetch("payments", { method: "POST", path: "/charges", headers, json }, "charged");
    } else if (outcome.status === "rejected") {
      const { code } = outcome.rejection;
      update(ctx, code === "OUT_OF_STOCK" ? { status: "unavailable" } : { review: code });
    } else update(ctx, { review: "unknown" });
  })
  .command("place", { args: { order: Name, ...Purchase }, routingKey: "order" }, (ctx, { order, ...purchase }) => {
    if (ctx.db.orders.get(order)) throw ctx.reject("DUPLICATE_ORDER");
    const { item, quantity } = update(ctx, { ...purchase, status: "reserving" });
    ctx.send("stock", Stock.reserve({ item, order, quantity }), "reserved");
  })
  .query("get", { args: { order: Name }, result: z.object(State).optional(), routingKey: "order" }, (ctx, { order }) =>
    ctx.db.orders.get(order),
  );
