// The invariants of the booking plugin, which only `quorate simulate` runs.

import { z } from "zod";
import { machine } from "./quorate/index.ts";

const purchases = z.array(z.object({ args: z.object({ seat: z.string() }) }));
const seats = z.array(z.object({ key: z.string(), value: z.object({ state: z.string() }) }));

export default machine({ rejections: { VIOLATED: "An invariant does not hold." } })
  .query("seatIsSoldOnce", { args: { purchases, seats } }, (ctx, { purchases, seats }) => {
    for (const { key, value } of seats) {
      const buyers = purchases.filter(({ args }) => args.seat === key).length;
      if (buyers !== (value.state === "sold" ? 1 : 0)) {
        throw ctx.reject("VIOLATED", `seat ${key} is ${value.state}, and has ${buyers} buyers`);
      }
    }
  })
  .query("everyHoldEnds", { args: { seats } }, (ctx, { seats }) => {
    const held = seats.find(({ value }) => value.state === "held");
    if (held) throw ctx.reject("VIOLATED", `seat ${held.key} is still held`);
  });
