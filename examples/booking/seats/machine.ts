import { z } from "zod";
import { machine, table, type Context } from "./quorate/index.ts";

const Name = z.string().regex(/^[A-Z][0-9]$/);
const Seat = z.object({ seat: Name, state: z.enum(["free", "held", "sold"]), price: z.int() });

const shop = machine({
  stateVersion: 1,
  tables: { seats: table(Name, Seat), holds: table(Name, z.string()) },
  events: { changed: Seat },
  rejections: { UNAVAILABLE: "This seat is not available.", NOT_HELD: "You no longer hold this seat." },
});

function save(ctx: Context<typeof shop>, row: z.infer<typeof Seat>): void {
  ctx.db.seats.put(row.seat, row);
  if (row.state !== "held") ctx.db.holds.delete(row.seat);
  ctx.emit("changed", row);
}

const Hold = z.object({ seat: Name, seconds: z.int().min(1).max(600).default(300) });

export default shop
  .migrate({ from: 0 }, (ctx) => ctx.convert("seats", Seat.omit({ price: true }), (row) => ({ ...row, price: 20 })))
  .command("add", { args: { seats: z.array(Name).max(100), price: z.int().default(20) } }, (ctx, { seats, price }) => {
    for (const seat of seats) if (!ctx.db.seats.get(seat)) save(ctx, { seat, state: "free", price });
  })
  .scheduled("expire", { args: { seat: Name } }, (ctx, { seat }) => {
    const row = ctx.db.seats.get(seat);
    if (row) save(ctx, { ...row, state: "free" });
  })
  .command("hold", { args: Hold, result: z.string() }, (ctx, { seat, seconds }) => {
    const row = ctx.db.seats.get(seat);
    if (row?.state !== "free") throw ctx.reject("UNAVAILABLE");
    const hold = crypto.randomUUID();
    ctx.db.holds.put(seat, hold);
    ctx.schedule(seat, ctx.timeMs + seconds * 1000, "expire", { seat });
    save(ctx, { ...row, state: "held" });
    return hold;
  })
  .command("buy", { args: { seat: Name, hold: z.string() } }, (ctx, { seat, hold }) => {
    const row = ctx.db.seats.get(seat);
    if (!row || ctx.db.holds.get(seat) !== hold) throw ctx.reject("NOT_HELD");
    ctx.cancel(seat);
    save(ctx, { ...row, state: "sold" });
  })
  .query("list", { result: z.array(Seat) }, (ctx) => Array.from(ctx.db.seats.entries(), ({ value }) => value));
