// The bank's invariants, which only `quorate simulate` runs.

import { z } from "zod";
import { machine } from "./quorate/index.ts";

const opened = z.array(z.object({ args: z.object({ amount: z.int() }) }));
const balances = z.array(z.object({ value: z.int() }));
const transfers = z.array(z.object({ value: z.object({ amount: z.int(), status: z.string() }) }));

export default machine({ rejections: { VIOLATED: "An invariant does not hold." } })
  .query("moneyIsConserved", { args: { opened, balances, transfers } }, (ctx, { opened, balances, transfers }) => {
    const deposited = opened.reduce((sum, { args }) => sum + args.amount, 0);
    const total = balances.reduce((sum, { value }) => sum + value, 0);
    // An open transfer may or may not have been credited.
    const inDoubt = transfers.reduce((sum, { value }) => sum + value.amount, 0);
    if (total > deposited || total + inDoubt < deposited) {
      throw ctx.reject("VIOLATED", `${deposited} was deposited, but accounts have ${total}, and transfers ${inDoubt}`);
    }
    if (balances.some(({ value }) => value < 0)) throw ctx.reject("VIOLATED", "an account is overdrawn");
  })
  .query("everyTransferEnds", { args: { transfers }, result: z.boolean() }, (_, { transfers }) =>
    transfers.every(({ value }) => value.status === "unknown"),
  );
