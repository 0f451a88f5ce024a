// A table whose changes can be copied elsewhere.

import { z } from "zod";
import { machine, table } from "./quorate/index.ts";

const Name = z
  .string()
  .max(100)
  .regex(/^[^\0]*$/);
const Customer = z.object({ name: Name, points: z.int() });
const Change = { routing_key: Name, key: z.int(), value: Customer.optional() };

export const customers = machine({
  tables: { customers: table(z.int(), Customer) },
  events: { customer: Change },
})
  .command("save", { args: { city: Name, id: z.int(), customer: Customer }, routingKey: "city" }, (ctx, args) => {
    ctx.db.customers.put(args.id, args.customer);
    ctx.emit("customer", { routing_key: args.city, key: args.id, value: args.customer });
  })
  .command("remove", { args: { city: Name, id: z.int() }, routingKey: "city" }, (ctx, args) => {
    ctx.db.customers.delete(args.id);
    ctx.emit("customer", { routing_key: args.city, key: args.id });
  });
