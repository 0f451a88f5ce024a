// A starter plugin with named counters.

import { z } from "zod";
import { machine, page, pageArgs, table } from "./quorate/index.ts";

const counters = table(z.string(), z.int());

export default machine({
  tables: { counters },
  events: { added: { name: z.string(), total: z.int() } },
  rejections: { NEGATIVE: "A counter cannot be negative." },
})
  .command(
    "add",
    {
      description: "Adds to a counter, and returns its total.",
      args: { name: z.string().max(200), amount: z.int() },
      result: z.int(),
    },
    (ctx, { name, amount }) => {
      const total = (ctx.db.counters.get(name) ?? 0) + amount;
      if (total < 0) throw ctx.reject("NEGATIVE");
      ctx.db.counters.put(name, total);
      ctx.emit("added", { name, total });
      return total;
    },
  )
  .query("list", { description: "Lists the counters by name.", args: pageArgs, result: page(counters) }, (ctx, args) =>
    ctx.db.counters.page(args),
  )
  .query(
    "valid",
    {
      description: "The invariant in simulation.toml: no counter is negative.",
      args: { rows: z.array(z.object({ value: z.int() })) },
      result: z.boolean(),
    },
    (_, { rows }) => rows.every(({ value }) => value >= 0),
  );
