// The probe's messages, HTTP calls and callbacks.

import { z } from "zod";
import { Probe } from "./probe.ts";
import { http, machine, type Outcome, type ScheduledContext } from "./quorate/index.ts";
import { REFUSED, rows } from "./shared.ts";
import { native, Values } from "./values.ts";

const base = machine({ tables: { rows }, rejections: { REFUSED } });

const text = z.string();
const args = { id: text };
const Forward = {
  route: text,
  id: text,
  group: text,
  kind: text,
  values: Values.optional(),
  amount: z.int().optional(),
};
const Fetch = { route: text, id: text, endpoint: text, method: text, path: text, body: text };

function record(ctx: ScheduledContext<typeof base>, id: string, outcome: Outcome, ...details: unknown[]): void {
  const code = outcome.status === "rejected" ? [outcome.rejection.code] : [];
  ctx.db.rows.put([id, ctx.attempt], { value: [outcome.status, ...code, ...details].join(" ") });
}

export const messages = base
  .callback("addDone", { args, of: Probe.add }, (ctx, { id }, outcome) => {
    if (outcome.status === "applied") {
      if (outcome.result === 13 && ctx.attempt === 1) throw ctx.reject("REFUSED");
      if (outcome.result === 1)
        ctx.send(ctx.group().name.replace(/.*\//, ""), Probe.add({ name: `${id}+`, amount: 1 }));
      record(ctx, id, outcome, outcome.result);
    } else if (outcome.status === "rejected" && outcome.rejection.code === "NEGATIVE") {
      record(ctx, id, outcome, outcome.rejection.data.total);
    } else record(ctx, id, outcome);
  })
  .callback("echoDone", { args, of: Probe.echo }, (ctx, { id }, outcome) => {
    if (outcome.status === "applied") {
      const { map, ...others } = outcome.result;
      const present = Object.fromEntries(Object.entries(others).filter(([, value]) => value !== null));
      record(ctx, id, outcome, native({ ...present, map: map ? new Map(Object.entries(map)) : undefined }));
    } else record(ctx, id, outcome);
  })
  .callback("crashDone", { args, of: Probe.crash }, (ctx, { id }, outcome) => record(ctx, id, outcome))
  .callback("fetched", { args, of: http }, (ctx, { id }, outcome) => {
    if (outcome.status === "applied") {
      const { status, headers, text } = outcome.result;
      record(ctx, id, outcome, status, headers["content-type"], text());
    } else record(ctx, id, outcome);
  })
  .command("forward", { args: Forward, routingKey: "route" }, (ctx, { route, id, group, kind, values, amount = 0 }) => {
    if (kind === "add") ctx.send(group, Probe.add({ name: id, amount }), "addDone", { id });
    else if (kind === "crash") ctx.send(group, Probe.crash(), "crashDone", { id });
    else if (kind === "fill")
      ctx.send(group, Probe.fill({ route: id, name: "sent", start: 0, count: 1, value: route }));
    else if (kind === "echo") {
      const map = values?.map && Object.fromEntries(values.map);
      ctx.send(group, Probe.echo({ ...values, map }), "echoDone", { id });
    } else throw new Error(`unknown kind ${kind}`);
  })
  .command("fetch", { args: Fetch, routingKey: "route" }, (ctx, { id, endpoint, method, path, body }) =>
    ctx.fetch(endpoint, { method, path, headers: { "x-probe": id }, body }, "fetched", { id }),
  );
