// Accounts that transfer money between routing keys.

import { z } from "zod";
import { type Context, machine, remote, table } from "./quorate/index.ts";

const SLOW_TRANSFER_MS = 30_000;

const Name = z.string().min(1).max(100);
const Amount = z.int().min(1).max(1_000_000);
const Deposit = { account: Name, amount: Amount };
const Transfer = z.object({ to: Name, amount: Amount, status: z.enum(["pending", "slow", "unknown"]) });
const credit = remote("credit", { args: Deposit, routingKey: "account" });

const bank = machine({
  tables: { balances: table(Name, z.int()), transfers: table(z.string(), Transfer) },
  rejections: {
    EXISTS: "The account exists.",
    NO_ACCOUNT: "The account does not exist.",
    NO_FUNDS: "The balance is too low.",
  },
});

/** Changes the balance of the current account. */
function add(ctx: Context<typeof bank>, amount: number): void {
  const balance = ctx.db.balances.get(ctx.routingKey);
  if (balance === undefined) throw ctx.reject("NO_ACCOUNT");
  if (balance + amount < 0) throw ctx.reject("NO_FUNDS");
  ctx.db.balances.put(ctx.routingKey, balance + amount);
}

export default bank
  .command("open", { args: Deposit, routingKey: "account" }, (ctx, { account, amount }) => {
    if (ctx.db.balances.get(account) !== undefined) throw ctx.reject("EXISTS");
    ctx.db.balances.put(account, amount);
  })
  .command("credit", { args: Deposit, routingKey: "account" }, (ctx, json) => {
    add(ctx, json.amount);
    ctx.fetch("notifications", { method: "POST", path: "/credits", json });
  })
  .scheduled("overdue", { args: { id: z.string() } }, (ctx, { id }) => {
    const transfer = ctx.db.transfers.get(id);
    if (!transfer) return;
    // The credit may still run, so a refund could create money.
    ctx.db.transfers.put(id, { ...transfer, status: "slow" });
  })
  .callback("credited", { args: { id: z.string() }, of: credit }, (ctx, { id }, outcome) => {
    const transfer = ctx.db.transfers.get(id);
    if (!transfer) return;
    ctx.cancel(id);
    if (outcome.status === "unknown") ctx.db.transfers.put(id, { ...transfer, status: "unknown" });
    else ctx.db.transfers.delete(id);
    if (outcome.status === "rejected") add(ctx, transfer.amount);
  })
  .command("transfer", { args: { ...Deposit, to: Name }, routingKey: "account" }, (ctx, { to, amount }) => {
    const id = crypto.randomUUID();
    add(ctx, -amount);
    ctx.db.transfers.put(id, { to, amount, status: "pending" });
    ctx.send("accounts", credit({ account: to, amount }), "credited", { id });
    ctx.schedule(id, ctx.timeMs + SLOW_TRANSFER_MS, "overdue", { id });
  })
  .query("balance", { args: { account: Name }, result: z.int().optional(), routingKey: "account" }, (ctx, args) =>
    ctx.db.balances.get(args.account),
  );
