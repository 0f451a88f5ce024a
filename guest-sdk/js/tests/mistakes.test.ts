// Each mistake must fail in the compiler where that is possible, and always at run time, since the build checks no types.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { type Context, machine, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";

const nothing = () => undefined;
const base = machine({
  tables: { seats: table(z.tuple([z.string(), z.int().min(1)]), { price: z.int().min(0) }) },
  events: { sold: { price: z.int() } },
  rejections: { CLOSED: "Closed.", TAKEN: { description: "Taken.", data: { until: z.date() } } },
}).scheduled("expire", { args: { seat: z.string() } }, (ctx, args) => ctx.schedule("again", 0, "expire", args));

function fails(message: RegExp | object, run: (ctx: Context<typeof base>) => unknown): void {
  const group = new Harness(base.command("run", {}, (ctx) => void run(ctx)));
  assert.throws(() => group.call("run"), message);
}

test("events, rejections and scheduled calls match their declarations", () => {
  // @ts-expect-error Unknown event.
  fails(/no event `sould`/, (ctx) => ctx.emit("sould", { price: 1 }));
  // @ts-expect-error Wrong payload.
  fails(/invalid event sold: price/, (ctx) => ctx.emit("sold", { price: "1" }));
  // @ts-expect-error Unknown code.
  fails(/no rejection `GONE`/, (ctx) => ctx.reject("GONE"));
  // @ts-expect-error Missing data.
  fails(/invalid data of rejection TAKEN/, (ctx) => ctx.reject("TAKEN"));
  // @ts-expect-error Undeclared data.
  fails(/no data for the rejection `CLOSED`/, (ctx) => ctx.reject("CLOSED", {}));
  // @ts-expect-error Not a scheduled method.
  fails(/no scheduled method `run`/, (ctx) => ctx.schedule("id", 0, "run", { seat: "" }));
  // @ts-expect-error Wrong arguments.
  fails(/scheduled call of expire: seat/, (ctx) => ctx.schedule("id", 0, "expire", { seat: 1 }));
  // @ts-expect-error Missing arguments.
  fails(/scheduled call of expire: seat/, (ctx) => ctx.schedule("id", 0, "expire"));
  fails(/expected a Date or Unix/, (ctx) => ctx.schedule("id", NaN, "expire", { seat: "" }));
  fails(/exceeds 65536 bytes/, (ctx) => ctx.schedule("id", 0, "expire", { seat: "x".repeat(65_536) }));
  const data = { until: new Date(1) };
  fails({ code: "TAKEN", data, message: "Try later." }, (ctx) => ctx.reject("TAKEN", data, "Try later."));
});

test("keys and rows match their table", () => {
  // @ts-expect-error Incomplete key.
  fails(/key for table seats/, (ctx) => ctx.db.seats.get(["A"]));
  // @ts-expect-error Wrong prefix.
  fails(/prefix for table seats/, (ctx) => ctx.db.seats.page({ prefix: [1] }));
  // @ts-expect-error Incomplete row.
  fails(/row \["A", 1\] of table seats: price/, (ctx) => ctx.db.seats.put(["A", 1], {}));
  fails(/price: Too small/, (ctx) => ctx.db.seats.put(["A", 1], { price: -1 }));
  fails(/key for table seats: \[1\]: Too small/, (ctx) => ctx.db.seats.put(["A", 0], { price: 1 }));
});

test("results match their schema, and queries cannot write", () => {
  const remove = ({ db }: Pick<Context<typeof base>, "db">) => db.seats.delete(["A", 1]);
  const group = new Harness(
    base
      .query("state", { result: { state: z.enum(["free", "held"]) } }, () => ({ state: "free" }))
      // @ts-expect-error Wrong result.
      .query("wrong", { result: z.int() }, () => "1")
      // @ts-expect-error Undeclared result.
      .command("extra", {}, () => 1)
      // @ts-expect-error Read-only tables.
      .query("write", {}, (ctx) => remove(ctx)),
  );
  assert.equal(group.call("state").state satisfies "free" | "held", "free");
  assert.throws(() => group.call("wrong"), /invalid result of wrong/);
  assert.throws(() => group.call("extra"), /declares no `result`/);
  assert.throws(() => group.call("write"), /a query cannot change table seats/);
  // @ts-expect-error Unknown argument.
  assert.throws(() => group.call("state", { a: 1 }), { code: "INVALID_ARGUMENTS" });
  // @ts-expect-error Clients cannot call scheduled methods.
  assert.throws(() => group.call("expire", { seat: "" }), { code: "UNKNOWN_METHOD" });
});

test("mistakes in a definition are named", () => {
  const cases = [
    [/method `a-b`: a name must match/, base.query("a-b", {}, nothing)],
    [/method `expire`: the name is defined twice/, base.query("expire", {}, nothing)],
    [/event `sold`: the name is defined twice/, base.include(machine({ events: { sold: z.int() } }))],
    [/must describe an object/, base.query("a", { args: z.string() }, nothing)],
    [/table `a`: a key must be/, machine({ tables: { a: table(z.number(), z.int()) } })],
    [/cannot be undefined/, machine({ tables: { a: table(z.int(), z.int().optional()) } })],
    [/reserves this code/, machine({ rejections: { UNKNOWN_METHOD: "" } })],
    [/set stateVersion: 1/, base.migrate({ from: 0 }, nothing)],
    // @ts-expect-error Async handler.
    [/must be a synchronous/, base.command("a", {}, async () => await Promise.resolve())],
    // @ts-expect-error Optional routing key.
    [/required string/, base.query("a", { args: { show: z.string().optional() }, routingKey: "show" }, nothing)],
    // @ts-expect-error Misspelled option.
    [/unknown option `returns`/, base.query("a", { returns: z.int() }, nothing)],
    // @ts-expect-error Misspelled option.
    [/unknown option `table`/, machine({ events: {}, table: {} })],
  ] as const;
  for (const [message, plugin] of cases) assert.throws(() => new Harness(plugin), message);
});

test("included machines may share a base", () => {
  const other = base.query("now", { result: z.date() }, () => new Date());
  const group = new Harness(base.command("other", {}, nothing).include(other));
  assert.deepEqual(group.call("now"), group.time);
});
