// pgbench's default transaction, and pages of its history. ../README.md specifies the methods.

import { z } from "zod";
import { machine, page, table } from "./quorate/index.ts";

const TELLERS = 10;
const FILLER = " ".repeat(84);
const SUM_ROWS_MAX = 500;

const Holder = z.object({ bid: z.int(), balance: z.int(), filler: z.string() });
const Change = z.object({ tid: z.int(), bid: z.int(), aid: z.int(), delta: z.int(), mtime: z.date() });
const Line = z.object({ id: z.int(), account: z.int(), amount: z.int(), time: z.date() });
const Sum = z.object({ total: z.int(), rows: z.int(), last: z.int() });

const Plain = z.object({ amount: z.int(), kind: z.string(), note: z.string(), fee: z.int() });
const Rich = z.object({
  amount: z.int().min(0).max(1_000_000),
  kind: z.enum(["credit", "debit"]),
  note: z.string().max(40).optional(),
  fee: z.int().min(0).default(0),
});

const history = table(z.int(), Change);
const plain = table(z.int(), Plain);
const rich = table(z.int(), Rich);
const first = z.int();
const limit = z.int();

export default machine({
  tables: {
    accounts: table(z.int(), Holder),
    tellers: table(z.int(), Holder),
    branches: table(z.int(), Holder.extend({ changes: z.int() })),
    history,
    plain,
    rich,
  },
})
  .command("load", { args: { first, count: z.int() } }, (ctx, { first, count }) => {
    const empty = { bid: 0, balance: 0, filler: FILLER };
    for (let id = first; id < first + count; id++) {
      ctx.db.accounts.put(id, empty);
      if (id < TELLERS) ctx.db.tellers.put(id, empty);
      if (id === 0) ctx.db.branches.put(id, { ...empty, changes: 0 });
    }
  })
  .command("transact", { args: { aid: z.int(), tid: z.int(), delta: z.int() }, result: z.int() }, (ctx, args) => {
    const { aid, tid, delta } = args;
    const account = ctx.db.accounts.get(aid);
    const teller = ctx.db.tellers.get(tid);
    const branch = ctx.db.branches.get(0);
    if (!account || !teller || !branch) throw new Error("the account or the teller is not loaded");
    ctx.db.accounts.put(aid, { ...account, balance: account.balance + delta });
    ctx.db.tellers.put(tid, { ...teller, balance: teller.balance + delta });
    ctx.db.branches.put(0, { ...branch, balance: branch.balance + delta, changes: branch.changes + 1 });
    ctx.db.history.put(branch.changes, { tid, bid: 0, aid, delta, mtime: new Date(ctx.timeMs) });
    return account.balance + delta;
  })
  .query("statement", { args: { first }, result: page(history) }, (ctx, { first }) =>
    ctx.db.history.page({ gte: first }),
  )
  .query("lines", { args: { first }, result: z.array(Line) }, (ctx, { first }) =>
    ctx.db.history
      .page({ gte: first })
      .rows.map(({ key, value }) => ({ id: key, account: value.aid, amount: value.delta, time: value.mtime })),
  )
  .query(
    "sum",
    { args: { table: z.enum(["accounts", "tellers", "branches", "history"]), first }, result: Sum },
    (ctx, { table, first }) => {
      const sum = { total: 0, rows: 0, last: 0 };
      for (const { key, value } of ctx.db[table].entries({ gte: first })) {
        sum.total += "delta" in value ? value.delta : value.balance;
        sum.last = key;
        if (++sum.rows === SUM_ROWS_MAX) break;
      }
      return sum;
    },
  )
  .command("swap_plain", { args: { id: z.int(), row: Plain }, result: Plain.nullable() }, (ctx, { id, row }) => {
    const previous = ctx.db.plain.get(id) ?? null;
    ctx.db.plain.put(id, row);
    return previous;
  })
  .command("swap_rich", { args: { id: z.int(), row: Rich }, result: Rich.nullable() }, (ctx, { id, row }) => {
    const previous = ctx.db.rich.get(id) ?? null;
    ctx.db.rich.put(id, row);
    return previous;
  })
  .query("page_plain", { args: { limit }, result: page(plain) }, (ctx, args) => ctx.db.plain.page(args))
  .query("page_rich", { args: { limit }, result: page(rich) }, (ctx, args) => ctx.db.rich.page(args))
  .query("values_plain", { args: { limit }, result: z.array(Plain) }, (ctx, args) =>
    ctx.db.plain.page(args).rows.map(({ value }) => value),
  )
  .query("values_rich", { args: { limit }, result: z.array(Rich) }, (ctx, args) =>
    ctx.db.rich.page(args).rows.map(({ value }) => value),
  );
