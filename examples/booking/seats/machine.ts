import { z } from "zod";
import { machine, table } from "./quorate/index.ts";

const Name = z.string().regex(/^[A-Z][0-9]$/);
const Seat = z.object({ seat: Name, price: z.int() });
const Row = Seat.extend({ state: z.enum(["free", "held", "sold"]), customer: z.string().optional() });
const View = Seat.extend({ state: z.enum(["free", "held", "sold", "taken"]) });
const Hold = z.object({ seat: Name, seconds: z.int().min(1).max(600).default(300) });

const shop = machine({
  stateVersion: 1,
  tables: { seats: table(Name, Row) },
  rejections: { UNAVAILABLE: "This seat is not available.", NOT_HELD: "You do not hold this seat." },
});

export default shop
  .migrate({ from: 0 }, (ctx) => ctx.convert("seats", Row.omit({ price: true }), (row) => ({ ...row, price: 20 })))
  .command("add", { args: { seats: z.array(Name).max(100), price: z.int().default(20) } }, (ctx, { seats, price }) => {
    for (const seat of seats) if (!ctx.db.seats.get(seat)) ctx.db.seats.put(seat, { seat, state: "free", price });
  })
  .scheduled("expire", { args: { seat: Name } }, (ctx, { seat }) => {
    const row = ctx.db.seats.get(seat);
    if (row) ctx.db.seats.put(seat, { ...row, state: "free", customer: undefined });
  })
  .command("hold", { args: Hold, access: ["user"] }, (ctx, { seat, seconds }) => {
    const row = ctx.db.seats.get(seat);
    if (row?.state !== "free") throw ctx.reject("UNAVAILABLE");
    ctx.db.seats.put(seat, { ...row, state: "held", customer: ctx.caller()?.name });
    ctx.schedule(seat, ctx.timeMs + seconds * 1000, "expire", { seat });
  })
  .command("buy", { args: { seat: Name }, access: ["user"] }, (ctx, { seat }) => {
    const row = ctx.db.seats.get(seat);
    if (row?.state !== "held" || row.customer !== ctx.caller()?.name) throw ctx.reject("NOT_HELD");
    ctx.db.seats.put(seat, { ...row, state: "sold" });
    ctx.cancel(seat);
  })
  .query("list", { result: z.array(View), access: ["token", "user"] }, (ctx) =>
    Array.from(ctx.db.seats.entries(), ({ value: { customer, ...seat } }) =>
      customer && customer !== ctx.caller()?.name ? { ...seat, state: "taken" as const } : seat,
    ),
  );
