// Reads a 64-bit integer from the JSON of an HTTP response.

import { parse, parseNumberAndBigInt } from "lossless-json";
import { z } from "zod";
import { http, machine } from "./quorate/index.ts";

const Charge = z.object({ id: z.int64() });

export const charges = machine({ events: { charged: Charge } })
  .callback("charged", { of: http }, (ctx, _, outcome) => {
    if (outcome.status !== "applied" || outcome.result.status >= 300) return;
    const { id } = Charge.parse(parse(outcome.result.text(), null, parseNumberAndBigInt));
    ctx.emit("charged", { id });
  })
  .command("charge", {}, (ctx) => ctx.fetch("payments", { method: "POST", path: "/charges" }, "charged"));
