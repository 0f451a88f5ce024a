// A job that runs every day at the same local time.

import moment from "moment-timezone";
import { z } from "zod";
import { machine } from "./quorate/index.ts";

const ZONE = "Europe/Berlin";
const HOUR = 9;
// Unpacks the zone's rules during the build, instead of in a call.
moment.tz.zone(ZONE);

function nextRun(afterMs: number): Date {
  // A calendar day has 23 or 25 hours when the clocks change, and may lack the hour.
  const noon = moment.tz(afterMs, ZONE).hour(12);
  const inDays = (days: number): Date =>
    noon.clone().add(days, "day").set({ hour: HOUR, minute: 0, second: 0, millisecond: 0 }).toDate();
  return inDays(0).getTime() > afterMs ? inDays(0) : inDays(1);
}

export const daily = machine({ events: { opened: { day: z.string() } } })
  .scheduled("open", {}, (ctx) => {
    const next = nextRun(ctx.timeMs);
    // After an outage that ends before 09:00, this is yesterday's run.
    ctx.emit("opened", { day: moment.tz(next, ZONE).subtract(1, "day").format("YYYY-MM-DD") });
    ctx.schedule("daily", next, "open");
  })
  .command("startDaily", { result: z.date() }, (ctx) => {
    const first = nextRun(ctx.timeMs);
    ctx.schedule("daily", first, "open");
    return first;
  })
  .command("stopDaily", {}, (ctx) => ctx.cancel("daily"));
