import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client, type ClientOptions, type Group, type LiveItem, OutcomeUnknownError } from "quorate-client";
import { Seats } from "../examples/booking/seats.js";
import { type MockHttp, startMockHttp } from "./mock-http.js";

const LIMIT = { timeout: 60_000 };

/** Connects with the tokens `jwt-1`, `jwt-2` and so on. */
async function connect(
  t: TestContext,
  options?: ClientOptions,
): Promise<{ node: MockHttp; client: Client; group: Group }> {
  const node = await startMockHttp(t);
  let tokens = 0;
  const client = new Client(node.address, { token: () => `jwt-${++tokens}`, timeoutMs: 600_000, ...options });
  t.after(() => client.close());
  return { node, client, group: client.group("a/b") };
}

/** Describes each item, and the error that ends the query. */
async function collect(items: AsyncIterable<LiveItem>): Promise<string[]> {
  const seen = [];
  try {
    for await (const item of items)
      seen.push(item.type === "answer" ? `${item.text}@${item.index}` : String(item.error));
  } catch (error) {
    seen.push(`threw ${String(error).trim()}`);
  }
  return seen;
}

await test("a live query reconnects, and drops repeated answers", LIMIT, async (t) => {
  const { node, group } = await connect(t);
  const seen = collect(group.forKey("k").live("get"));
  (await node.next()).refuse("WRONG_RANGE");
  const first = await node.next();
  assert.deepEqual([first.request.url, first.body], ["/v1/groups/a/b/live?key_hex=6b", "get"]);
  first.answer("x").answer({ rejection: btoa("x") });
  first.answer({ trapped: { kind: "TRAP_KIND_OUT_OF_FUEL", message: "loop" } });
  first.answer("x", 2).response.end();
  for (const reason of ["GROUP_NOT_READY", "WRONG_RANGE", "RANGE_MOVING"])
    (await node.next()).answer("x", 3).end(reason);
  (await node.next()).refuse("QUOTA_EXCEEDED");
  (await node.next()).refuse("TOKEN_MISSING");
  (await node.next()).answer("", 4).end("PAUSED");
  assert.deepEqual(await seen, [
    "x@1",
    "RejectionError: x",
    "TrapError: out_of_fuel: loop",
    "x@2",
    "@4",
    "threw QuorateError: PAUSED:",
  ]);
});

await test("a live query renews its token until a new one is refused", LIMIT, async (t) => {
  const { node, group } = await connect(t);
  const seen = collect(group.live("get"));
  for (const number of [1, 2, 3, 4, 5]) {
    const stream = await node.next();
    assert.equal(stream.request.headers.authorization, `Bearer jwt-${number}`);
    if (number <= 3) stream.answer("x").end("TOKEN_INVALID");
    else stream.refuse("TOKEN_INVALID");
  }
  assert.deepEqual(await seen, ["x@1", "threw QuorateError: TOKEN_INVALID:"]);
});

await test("a live query with `onState` outlasts a refused token and a pause", LIMIT, async (t) => {
  const { node, client, group } = await connect(t);
  const [states, connections]: [string[], string[]] = [[], []];
  client.onConnection((state) => connections.push(state));
  const items = group.live("get", { onState: (state, error) => states.push(`${state} ${error?.reason ?? ""}`.trim()) });
  const first = items.next();
  (await node.next()).answer("x").end("TOKEN_INVALID");
  await first;
  const second = items.next();
  for (const reason of ["TOKEN_INVALID", "TOKEN_INVALID", "PAUSED"]) (await node.next()).refuse(reason);
  (await node.next()).answer("x").answer("y");
  assert.equal((await second).value?.type, "answer");
  await items.return(undefined);
  const obstacles = ["reconnecting TOKEN_INVALID", "signed-out TOKEN_INVALID", "reconnecting PAUSED"];
  assert.deepEqual(states, ["connecting", "live", ...obstacles, "live"]);
  assert.deepEqual(connections, ["connecting", "live", "reconnecting", "signed-out", "reconnecting", "live", "idle"]);
});

await test("all live queries share their renewals and one backoff", LIMIT, async (t) => {
  const calledMs: number[] = [];
  const token = () => (calledMs.push(performance.now()) < 6 ? Promise.reject(new Error("disabled")) : "jwt");
  const { node, client, group } = await connect(t, { token });
  const queries = Array.from({ length: 50 }, () => group.live("get", { onState: () => undefined }).next());
  await node.next();
  assert.equal(client.connection, "signed-out");
  const delaysMs = calledMs.slice(2).map((ms, index) => ms - (calledMs[index + 1] ?? 0));
  assert.deepEqual(
    delaysMs.map((ms, index) => ms >= 120 * 2 ** index),
    [true, true, true, true],
  );
  await Promise.allSettled([client.close(), ...queries]);
});

await test("a live query ends if the callback returns no token", LIMIT, async (t) => {
  const tokens = ["jwt"];
  const { node, group } = await connect(t, { token: () => tokens.shift() ?? "" });
  const seen = collect(group.live("get"));
  (await node.next()).answer("x").end("TOKEN_INVALID");
  assert.match((await seen).join(), /^x@1,threw QuorateError: TOKEN_MISSING/);
});

await test("a call that gives up does not disturb a renewal", LIMIT, async (t) => {
  const invocations: ((token: string) => void)[] = [];
  const { node, group } = await connect(t, { token: () => new Promise((resolve) => invocations.push(resolve)) });
  for (let count = 0; count < 3; count++) await assert.rejects(group.live("get", { timeoutMs: 1 }).next());
  const patient = group.live("get").next();
  await assert.rejects(group.live("get", { timeoutMs: 1 }).next());
  assert.equal(invocations.length, 1);
  invocations[0]?.("jwt");
  (await node.next()).answer("x");
  await patient;
});

await test("the token of a slow callback is used when it arrives", LIMIT, async (t) => {
  const invocations: ((token: string) => void)[] = [];
  const token = () => new Promise<string>((resolve) => invocations.push(resolve));
  const { node, group } = await connect(t, { token, timeoutMs: 50 });
  while (invocations.length < 2) await assert.rejects(group.live("get").next());
  invocations[0]?.("late");
  await setImmediate();
  const patient = group.live("get", { timeoutMs: 600_000 }).next();
  assert.equal((await node.next()).answer("x").request.headers.authorization, "Bearer late");
  await patient;
});

await test("a late token does not undo a sign-out", LIMIT, async (t) => {
  const invocations: ((token: string) => void)[] = [];
  const token = () => (invocations.length > 0 ? "" : new Promise<string>((resolve) => invocations.push(resolve)));
  const { group } = await connect(t, { token, timeoutMs: 50 });
  const signedOut = () => assert.rejects(group.live("get", { timeoutMs: 600_000 }).next(), { reason: "TOKEN_MISSING" });
  await assert.rejects(group.live("get").next(), { reason: "DEADLINE_EXCEEDED" });
  await signedOut();
  invocations[0]?.("late");
  await setImmediate();
  await signedOut();
});

await test("many refused queries wait longer before their first retry", LIMIT, async (t) => {
  const { node, client, group } = await connect(t);
  const startedMs = performance.now();
  const queries = Array.from({ length: 30 }, () => group.live("get", { onState: () => undefined }).next());
  const requests = [];
  while (requests.length < queries.length) requests.push(await node.next());
  requests[0]?.refuse("PAUSED");
  await node.next();
  assert(performance.now() - startedMs >= 1_400);
  await Promise.allSettled([client.close(), ...queries]);
});

await test("a token callback that hangs is invoked again after the client's timeout", LIMIT, async (t) => {
  const tokens = [new Promise<string>(() => undefined), "jwt"];
  const { node, group } = await connect(t, { token: () => tokens.shift() ?? "", timeoutMs: 50 });
  await assert.rejects(group.live("get").next(), { reason: "DEADLINE_EXCEEDED" });
  const second = group.live("get", { timeoutMs: 600_000 }).next();
  (await node.next()).answer("x");
  await second;
});

await test("a token that one group refuses still serves another at once", LIMIT, async (t) => {
  const { node, client, group } = await connect(t, { batch: false });
  const refused = group.live("get", { onState: () => undefined }).next();
  for (let count = 0; count < 2; count++) (await node.next()).refuse("TOKEN_INVALID");
  const answer = await new Promise<Promise<unknown>[]>((resolve) =>
    client.onConnection((state) => state === "signed-out" && resolve([client.group("c/d").query("get")])),
  );
  let exchange = await node.next();
  while (exchange.request.url?.endsWith("/live")) exchange = await node.next();
  assert.equal(exchange.request.headers.authorization, "Bearer jwt-2");
  exchange.reply("fine");
  await Promise.all(answer);
  await Promise.allSettled([client.close(), refused]);
});

await test("a live query leaves a silent node, and explains an old one", LIMIT, async (t) => {
  const { node, group } = await connect(t, { watchIdleMs: 20 });
  const seen = collect(group.live("get"));
  await (await node.next()).answer("x").closed;
  (await node.next()).refuse("INVALID_ARGUMENT", {}, 404);
  assert.match((await seen).join(), /^x@1,threw .*does not support live queries/);
});

await test("stopping a live query closes its connection", LIMIT, async (t) => {
  const { node, client, group } = await connect(t);
  for (const way of ["return", "abort", "close"]) {
    const stop = new AbortController();
    const items = group.live("get", { signal: stop.signal });
    const first = items.next();
    const stream = (await node.next()).answer("x");
    await first;
    if (way === "return") await items.return(undefined);
    else if (way === "abort") stop.abort("stop");
    else await client.close();
    await stream.closed;
    assert.deepEqual(await collect(items), way === "abort" ? ["threw stop"] : []);
  }
  await assert.rejects(group.live("get").next(), { reason: "CLIENT_CLOSED" });
});

await test("a generated client decodes live answers", LIMIT, async (t) => {
  const { node, group } = await connect(t);
  const seats = new Seats(group);
  const items = seats.live("list", {});
  const first = items.next();
  const stream = (await node.next()).answer({ rejection: btoa('{"code":"FORBIDDEN"}') });
  stream.answer('[{"seat":"A1","state":"free","price":5}]').answer("7");
  const [refused, listed] = [(await first).value, (await items.next()).value];
  assert(refused?.type === "error" && seats.isRejection(refused.error) && refused.error.code === "FORBIDDEN");
  assert(listed?.type === "answer" && listed.value[0]?.price === 5);
  await assert.rejects(items.next(), { name: "DecodeError" });
  await stream.closed;
});

await test("a user's commands have random keys, and the node routes them", LIMIT, async (t) => {
  const { node, group } = await connect(t);
  const keys = [];
  for (const isFirst of [true, false]) {
    const reply = group.forKey("k").submit("add");
    if (isFirst) {
      const exchange = await node.next();
      assert.equal(exchange.request.url, "/quorate.v1.Groups/Ranges");
      exchange.refuse("PERMISSION_DENIED", { jwt: "user" });
    }
    for (const reason of ["OUTCOME_UNKNOWN", "WRONG_RANGE", "QUOTA_EXCEEDED", undefined]) {
      const exchange = await node.next();
      assert.equal(exchange.request.url, "/v1/groups/a/b/commands?key_hex=6b");
      keys.push(exchange.request.headers["idempotency-key"]);
      if (reason) exchange.refuse(reason, reason === "QUOTA_EXCEEDED" ? { quota: "user_requests_per_second" } : {});
      else exchange.reply("done");
    }
    assert.equal((await reply).text, "done");
    assert.equal(new Set(keys).size, isFirst ? 1 : 2);
  }
  const missing = group.forKey("k").query("get");
  (await node.next()).refuse("GROUP_NOT_FOUND");
  await assert.rejects(missing, { reason: "GROUP_NOT_FOUND" });
});

await test("a user's command is not retried once its key may have expired", LIMIT, async (t) => {
  for (const idempotencyKey of [undefined, "order-7"]) {
    const { node, group } = await connect(t);
    const reply = group.submit("add", { idempotencyKey });
    (await node.next()).refuse("PERMISSION_DENIED", { jwt: "user" });
    const command = await node.next();
    const laterMs = Date.now() + 300_000;
    const clock = t.mock.method(Date, "now", () => laterMs);
    command.refuse("OUTCOME_UNKNOWN");
    await assert.rejects(reply, OutcomeUnknownError);
    clock.mock.restore();
  }
});
