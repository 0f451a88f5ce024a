// Typed messages, HTTP calls and callbacks within one group.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { type Context, http, type HttpResponse, machine, type Outcome, remote, shapes } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";
import { fromBytes, toBytes, u32, u64 } from "../quorate/typed/binary.ts";
import { Store } from "../quorate/typed/host.ts";
import { lossyText } from "../quorate/typed/lossy-text.ts";
import { MemoryHost } from "../quorate/typed/memory-host.ts";
import { encodeAnswer, outcomeOf, type RawOutcome } from "../quorate/typed/outcomes.ts";
import { compile, describe } from "../quorate/typed/plugin.ts";
import { parseJson } from "../quorate/typed/requests.ts";
import { Runtime } from "../quorate/typed/runtime.ts";

const credit = remote("credit", {
  args: { account: z.string(), amount: z.int64() },
  result: z.object({ balance: z.int64() }).meta({ id: "Balance" }),
  routingKey: "account",
  rejections: { CLOSED: { data: { since: z.date() } } },
});
const message = credit({ account: "zoë", amount: 5n });
const POST = { method: "POST", path: "/" };

const received: Outcome[] = [];
const base = machine({})
  .callback("credited", { args: { note: z.string() }, of: credit }, (_, __, outcome) => void received.push(outcome))
  .callback("fetched", { of: http }, (_, __, outcome) => void received.push(outcome));
type Action = (ctx: Context<typeof base>) => undefined;

function after(action: (ctx: Context<typeof base>) => void) {
  const group = new Harness(base.command("run", { args: { key: z.string() }, routingKey: "key" }, action as Action));
  group.call("run", { key: "åsa" });
  return group;
}

const decoded = (outcome: RawOutcome, payload = "") =>
  outcomeOf({ outcome, tag: toBytes(""), payload: toBytes(payload) }, credit["~replies"]);
const result = (outcome?: Outcome) => (outcome?.status === "applied" ? outcome.result : assert.fail("not applied"));
const rejection = (outcome?: Outcome) =>
  outcome?.status === "rejected" ? outcome.rejection : assert.fail("not rejected");

test("messages have the specified bytes, and write nothing", () => {
  const group = after((ctx) => {
    ctx.send("acme/bank", message, "credited", { note: "n" });
    ctx.fetch("pay", { ...POST, json: null }, "fetched");
    ctx.fetch("pay", { ...POST, headers: { "Content-Type": "a/b" }, json: 1 });
    ctx.fetch("pay", { ...POST, body: Uint8Array.of(255, 10) });
    ctx.fetch("pay", POST);
  });
  const line = '{"method":"POST","path":"/"';
  assert.deepEqual(
    group["~port"].host.outbox.map(({ command, tag }) => [fromBytes(command), fromBytes(tag)]),
    [
      ['{"method":"credit","args":{"account":"zo\xc3\xab","amount":"5"}}', '{"method":"credited","args":{"note":"n"}}'],
      [line + ',"headers":{"content-type":"application/json"}}\nnull', '{"method":"fetched","args":{}}'],
      [line + ',"headers":{"Content-Type":"a/b"}}\n1', ""],
      [line + "}\n\xff\n", ""],
      [line + "}", ""],
    ],
  );
  const addresses = group.outbox.map(({ origin, to, key }) => [origin, to, key].join());
  assert.deepEqual(addresses.slice(0, 2), ["åsa,acme/bank,zoë", "åsa,endpoint:pay,"]);
  assert.deepEqual([...group.store.prefix(Uint8Array.of(0xfe))], []);
});

test("an answer is stored unparsed, under an unused ID", () => {
  const host = new MemoryHost();
  const runtime = new Runtime(compile(base), host);
  for (const payload of ["a", "b"]) {
    const answer = encodeAnswer(toBytes("tag"), "rejection", toBytes(payload));
    runtime.answered({ index: 7, ordinal: 2, timeMs: 9 }, toBytes("k"), answer);
  }
  const stored = (id: string) => new Store(host.store).get(`\xfe\x01k\0\x01\x02${id}\0\x01`);
  assert.equal(stored("$answer.7.2"), `${u64(9)}${u32(0)}\0\x03${u32(3)}taga`);
  assert.equal(stored("$answer.7.2+")?.at(-1), "b");
});

test("the description has the callbacks, but no types of stubs", () => {
  const { scheduled, $defs } = JSON.parse(describe(compile(base))) as Record<string, Record<string, unknown>>;
  assert.deepEqual(scheduled?.fetched, { args: { type: "object", properties: {}, required: [] }, callback: true });
  assert.deepEqual($defs, {});
  assert.throws(() => new Harness(base).send("command", '{"method":"fetched"}'), { code: "UNKNOWN_METHOD" });
});

test("a test answers with native values", () => {
  const group = after((ctx) => {
    for (const note of "abc") ctx.send("bank", message, "credited", { note });
    ctx.fetch("pay", POST, "fetched");
  });
  const [first, second, third, request] = group.outbox;
  const closed = { code: "CLOSED", message: "m", data: { since: new Date(5) } };
  group.answer(second, { status: "rejected", rejection: closed });
  assert.deepEqual(rejection(received.pop()), closed);
  group.answer(first, { status: "applied", result: { balance: 7n } });
  assert.deepEqual(result(received.pop()), { balance: 7n });
  group.answer(third, { status: "unknown" });
  assert.deepEqual(received.pop(), { status: "unknown" });
  assert.throws(() => group.answer(third, { status: "unknown" }), /not in this group's outbox/);

  group.answer(request, { status: "applied", result: { status: 404, body: "1".repeat(40_000) } });
  const response = result(received.pop()) as HttpResponse;
  assert.deepEqual([response.status, response.truncated], [404, true]);
  assert.throws(response.json, /truncated/);
});

test("an unexpected payload fails only when it is read", () => {
  const deep = "[".repeat(16_000) + "]".repeat(16_000);
  assert.deepEqual(result(decoded("reply", '{"balance":"1","new":2}')), { balance: 1n });
  for (const outcome of [decoded("long-reply"), ...["", "{}", "\xff", deep].map((text) => decoded("reply", text))]) {
    assert.throws(() => result(outcome), /invalid reply to credit/);
  }
  for (const text of ["", "no", "null", '{"code":"A"}', deep]) {
    assert.deepEqual(rejection(decoded("rejection", text)), { code: "$UNTYPED", message: text, data: undefined });
  }
  const closed = rejection(decoded("rejection", '{"code":"CLOSED","message":"\\ud800","data":1}'));
  assert.deepEqual([closed.code, closed.message], ["CLOSED", "\ufffd"]);
  assert.throws(() => closed.data, /invalid data of the rejection CLOSED/);
  assert.equal(rejection(decoded("rejection", '{"code":"NEW","message":"","data":1}')).data, 1);
  assert.equal(rejection(decoded("refused")).code, "$REFUSED");
});

test("a long or deep rejection keeps its code and message", () => {
  const payload = (data: string) => ` { "code" : "A", "data":${data}, "message":"\\"}\\\\" } `;
  const long = JSON.stringify(Array(500).fill({ code: "B", message: "]" }));
  const expected = { code: "A", message: '"}\\', data: JSON.parse(long) as unknown };
  assert.deepEqual(rejection(decoded("rejection", payload(long))), expected);
  assert.equal(rejection(decoded("rejection", `{"data":${long}}`)).code, "$UNTYPED");
  for (const text of [`{"data":${long},"code":"A","message":""}`, `{"message":"","code":"A","data":${long}}`]) {
    assert.equal(rejection(decoded("rejection", text)).code, "A");
  }
  for (const depth of [100, 16_000]) {
    const deep = rejection(decoded("rejection", payload("[".repeat(depth) + "]".repeat(depth))));
    assert.equal(deep.code, "A");
    assert.throws(() => deep.data, /64 levels/);
  }
});

test("invalid UTF-8 is replaced as by TextDecoder", () => {
  const edges = [0x41, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xc1, 0xc2, 0xe0, 0xed, 0xf0, 0xf4, 0xf5];
  const pairs = edges.flatMap((first) => edges.map((second) => [first, second]));
  for (const end of pairs) {
    const bytes = Uint8Array.from(pairs.flatMap((start) => [...start, ...end]));
    assert.equal(lossyText(bytes), new TextDecoder().decode(bytes));
  }
  const truncated = new TextEncoder().encode("€".repeat(11_000)).subarray(0, 32_768);
  assert.equal(lossyText(truncated), new TextDecoder().decode(truncated));
  assert.equal(lossyText(toBytes("a\xfc".repeat(9000))), "a\ufffd".repeat(2048) + "aü".repeat(6952));
});

test("a generated stub handles recursion, unions and inherited names", () => {
  const schema = shapes({
    Tree: {
      fields: [
        ["constructor", { map: "int64" }, "optional"],
        ["next", { union: ["Tree", { tuple: ["time"] }] }],
      ],
    },
  });
  const echo = remote("echo", { args: schema<object>("Tree"), result: schema<object>("Tree") });
  const tree = { constructor: { ["__proto__"]: 1n }, next: { next: [new Date(0)] } };
  const json = '{"constructor":{"__proto__":"1"},"next":{"next":["1970-01-01T00:00:00.000Z"]}}';
  assert.equal(fromBytes(echo(tree).command), `{"method":"echo","args":${json}}`);
  assert.deepEqual(echo["~replies"].decode(toBytes(json)), tree);
  // eslint-disable-next-line @typescript-eslint/no-base-to-string -- The field only shares a name with Object's.
  assert.throws(() => echo({ constructor: { a: 1 } }), /echo: constructor\.a: expected a bigint/);
});

test("only brackets outside strings count as nesting", () => {
  const nested = (depth: number) => `${'{"\\\\":"\\"]]","a":'.repeat(depth)}"[["${"}".repeat(depth)}`;
  parseJson(toBytes(nested(64)));
  assert.throws(() => parseJson(toBytes(nested(65))), /64 levels/);
});

test("mistakes are compile errors where possible, and have clear messages", () => {
  const mistakes: [RegExp, (ctx: Context<typeof base>) => unknown][] = [
    // @ts-expect-error An unknown callback
    [/no callback `other`/, (ctx) => ctx.send("bank", message, "other")],
    // @ts-expect-error Missing arguments
    [/callback credited: note/, (ctx) => ctx.send("bank", message, "credited")],
    // @ts-expect-error The callback of an HTTP call
    [/is for ctx.fetch/, (ctx) => ctx.send("bank", message, "fetched")],
    // @ts-expect-error The callback of a command
    [/is for ctx.send/, (ctx) => ctx.fetch("pay", POST, "credited", { note: "" })],
    // @ts-expect-error A command that is not called
    [/needs a message/, (ctx) => ctx.send("bank", credit)],
    // @ts-expect-error A callback is not a scheduled method.
    [/no scheduled method/, (ctx) => ctx.schedule("a", 0, "fetched")],
    // @ts-expect-error A misspelled field
    [/header: unknown field/, (ctx) => ctx.fetch("pay", { ...POST, header: {} })],
    // @ts-expect-error A wrong argument
    [/amount: expected a bigint/, () => credit({ account: "a", amount: 1 })],
    // @ts-expect-error A missing `of`
    [/`of` must be/, () => compile(base.callback("a", {}, () => undefined))],
    [/required string argument/, () => remote("a", { args: { id: z.int() }, routingKey: "id" })],
    [/exceed 4096 bytes/, (ctx) => ctx.send("bank", message, "credited", { note: "ü".repeat(2040) })],
    [/1 to 1024 bytes/, () => credit({ account: "", amount: 1n })],
    [/1 to 1024 bytes/, () => credit({ account: "ü".repeat(513), amount: 1n })],
    [/invalid destination `Bank`/, (ctx) => ctx.send("Bank", message)],
    [/use ctx.fetch/, (ctx) => ctx.send("endpoint:pay", message)],
    [/name of an endpoint/, (ctx) => ctx.fetch("endpoint:pay", POST)],
    [/starts with \//, (ctx) => ctx.fetch("pay", { ...POST, path: "a" })],
    [/not both/, (ctx) => ctx.fetch("pay", { ...POST, json: 1, body: "" })],
    [/exceeds 65536 bytes/, (ctx) => ctx.fetch("pay", { ...POST, body: "a".repeat(65_536) })],
  ];
  for (const [error, action] of mistakes) assert.throws(() => after(action), error);
  const count = remote("count", { result: z.int(), rejections: {} });
  // @ts-expect-error Another result type
  after((ctx) => ctx.send("bank", count(), "credited", { note: "" }));
});
