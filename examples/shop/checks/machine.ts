// The shop's invariants, which only `quorate simulate` runs. Each argument declares the fields that it needs.

import { z } from "zod";
import { machine } from "./quorate/index.ts";

const Order = z.object({ status: z.string(), review: z.string().optional() });
const orders = z.array(z.object({ key: z.string(), value: Order }));
const reservations = z.array(z.object({ key: z.string() }));
const charges = z.array(z.object({ status: z.int(), json: z.object({ order: z.string() }) }));

const hasEnded = (status: string): boolean => ["paid", "unavailable", "declined"].includes(status);
const chargedOrders = (requests: z.infer<typeof charges>): string[] =>
  requests.filter(({ status }) => status === 201).map(({ json }) => json.order);

export default machine({ rejections: { VIOLATED: "An invariant does not hold." } })
  .query("cardIsChargedOnce", { args: { charges } }, (ctx, { charges }) => {
    const order = chargedOrders(charges).find((order, index, all) => all.indexOf(order) < index);
    if (order) throw ctx.reject("VIOLATED", `order ${order} was charged twice`);
  })
  .query("paidIfCharged", { args: { orders, charges } }, (ctx, { orders, charges }) => {
    const charged = new Set(chargedOrders(charges));
    for (const { key, value } of orders) {
      if (hasEnded(value.status) && charged.has(key) !== (value.status === "paid")) {
        throw ctx.reject(
          "VIOLATED",
          `order ${key} is ${value.status}, but was${charged.has(key) ? "" : " not"} charged`,
        );
      }
    }
  })
  .query(
    "chargeMatchesPrice",
    {
      args: {
        added: z.array(z.object({ args: z.object({ item: z.string(), price: z.int() }) })),
        orders: z.array(z.object({ key: z.string(), value: z.object({ item: z.string(), quantity: z.int() }) })),
        charges: z.array(z.object({ json: z.object({ order: z.string(), amount: z.int() }) })),
      },
    },
    (ctx, { added, orders, charges }) => {
      for (const { order, amount } of charges.map(({ json }) => json)) {
        const { item, quantity = 0 } = orders.find(({ key }) => key === order)?.value ?? {};
        if (!added.some(({ args }) => args.item === item && args.price * quantity === amount)) {
          throw ctx.reject("VIOLATED", `order ${order} was charged ${amount}, which is no price of ${quantity} units`);
        }
      }
    },
  )
  .query("everyOrderEnds", { args: { orders, reservations } }, (ctx, { orders, reservations }) => {
    const reserved = new Set(reservations.map(({ key }) => key));
    for (const { key, value } of orders.filter(({ value }) => !value.review)) {
      if (!hasEnded(value.status)) throw ctx.reject("VIOLATED", `order ${key} is still ${value.status}`);
      if (reserved.has(key)) throw ctx.reject("VIOLATED", `order ${key} is ${value.status}, but keeps its reservation`);
    }
  })
  .query(
    "stockIsConserved",
    {
      args: {
        added: z.array(z.object({ args: z.object({ quantity: z.int() }) })),
        items: z.array(z.object({ value: z.object({ available: z.int(), reserved: z.int() }) })),
        orders: z.array(z.object({ key: z.string(), value: z.object({ status: z.string(), quantity: z.int() }) })),
        reservations: z.array(z.object({ key: z.string(), value: z.int() })),
      },
    },
    (ctx, { added, items, orders, reservations }) => {
      const sum = (numbers: number[]): number => numbers.reduce((total, number) => total + number, 0);
      const open = new Set(reservations.map(({ key }) => key));
      const sold = orders.filter(({ key, value }) => ["confirming", "paid"].includes(value.status) && !open.has(key));
      const expected = sum(added.map(({ args }) => args.quantity)) - sum(sold.map(({ value }) => value.quantity));
      const actual = sum(items.map(({ value }) => value.available + value.reserved));
      if (actual !== expected) throw ctx.reject("VIOLATED", `${actual} units are in stock, instead of ${expected}`);
      if (items.some(({ value }) => value.available < 0)) throw ctx.reject("VIOLATED", "an item is oversold");
      if (sum(items.map(({ value }) => value.reserved)) !== sum(reservations.map(({ value }) => value))) {
        throw ctx.reject("VIOLATED", "the reserved units differ from the reservations");
      }
    },
  );
