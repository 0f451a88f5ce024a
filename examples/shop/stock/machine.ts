// The inventory. Reserved units are unavailable to other orders until they are released.

import { z } from "zod";
import { type Context, machine, table } from "./quorate/index.ts";

const Name = z.string().max(100);
const Quantity = z.int().min(1).max(1_000_000);
const Price = z.int().min(0).max(1_000_000).describe("In cents for each unit.");
const Item = z.object({ available: z.int(), reserved: z.int(), price: Price });
const Reservation = { item: Name, order: Name };

const stock = machine({
  tables: { items: table(Name, Item), reservations: table(Name, Quantity) },
  rejections: {
    OUT_OF_STOCK: { description: "Too few units are available.", data: { available: z.int() } },
    ALREADY_RESERVED: "The order already has a reservation.",
    NOT_RESERVED: "The order has no reservation.",
  },
});

function endReservation(ctx: Context<typeof stock>, order: string, fate: "sold" | "released"): void {
  const [row, quantity] = [ctx.db.items.get(ctx.routingKey), ctx.db.reservations.get(order)];
  if (!row || !quantity) throw ctx.reject("NOT_RESERVED");
  row.reserved -= quantity;
  if (fate === "released") row.available += quantity;
  ctx.db.items.put(ctx.routingKey, row);
  ctx.db.reservations.delete(order);
}

export default stock
  .command("add", { args: { item: Name, quantity: Quantity, price: Price }, routingKey: "item" }, (ctx, args) => {
    const { available = 0, reserved = 0 } = ctx.db.items.get(args.item) ?? {};
    ctx.db.items.put(args.item, { available: available + args.quantity, reserved, price: args.price });
  })
  .command(
    "reserve",
    { args: { ...Reservation, quantity: Quantity }, result: { total: z.int() }, routingKey: "item" },
    (ctx, { item, order, quantity }) => {
      const { available = 0, reserved = 0, price = 0 } = ctx.db.items.get(item) ?? {};
      if (ctx.db.reservations.get(order)) throw ctx.reject("ALREADY_RESERVED");
      if (available < quantity) throw ctx.reject("OUT_OF_STOCK", { available });
      ctx.db.items.put(item, { available: available - quantity, reserved: reserved + quantity, price });
      ctx.db.reservations.put(order, quantity);
      return { total: quantity * price };
    },
  )
  .command("confirm", { args: Reservation, routingKey: "item" }, (ctx, { order }) => endReservation(ctx, order, "sold"))
  .command("release", { args: Reservation, routingKey: "item" }, (ctx, { order }) =>
    endReservation(ctx, order, "released"),
  )
  .query("get", { args: { item: Name }, result: Item.optional(), routingKey: "item" }, (ctx, { item }) =>
    ctx.db.items.get(item),
  );
