// The `Batch` stream against mock nodes. Their replies over HTTP are `http`, and those on a stream echo the request.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createConnection, createServer } from "node:net";
import { test, type TestContext } from "node:test";
import { promisify } from "node:util";
import { build } from "esbuild";
import { Client, type ClientOptions, type Group, OutcomeUnknownError, type Reply } from "quorate-client";
import { MockNode } from "./mock-node.js";
import { listen } from "./support.js";

const GROUP = "test/any";
const ONCE = { atMostOnce: true };
const LIMIT = { timeout: 120_000 };
const MESSAGE_BYTES_MAX = 256 * 2 ** 10;
const UNANSWERED_MAX = 16_384;

function connect(t: TestContext, addresses: string[], options: ClientOptions = {}): Client {
  const client = new Client(addresses, { timeoutMs: LIMIT.timeout, ...options });
  t.after(() => client.close());
  return client;
}

async function start(t: TestContext, options?: ClientOptions): Promise<{ node: MockNode; group: Group }> {
  const node = await MockNode.start(t);
  return { node, group: connect(t, [node.address], options).group(GROUP) };
}

/** At-most-once commands are never hedged, so their path does not depend on timing once the stream is open. */
async function submit(group: Group, payload: string): Promise<string> {
  return (await group.submit(payload, ONCE)).text;
}

/** Repeats a command until it travels on a stream, which a slow machine may delay. */
async function warmUp(group: Group, ...nodes: MockNode[]): Promise<void> {
  while ((await submit(group, "warm")) !== "warm");
  for (const node of nodes) node.received.length = node.fetched.length = node.messageBytes.length = 0;
}

await test("concurrent calls of several groups share a message", LIMIT, async (t) => {
  const node = await MockNode.start(t);
  const client = connect(t, [node.address]);
  await warmUp(client.group(GROUP), node);
  node.handle = (request) => request.reply(`${request.group} ${request.payload}`);
  const replies = await Promise.all(["a", "b", "a"].map((name, n) => submit(client.group(`test/${name}`), `${n}`)));
  assert.deepEqual(replies, ["test/a 0", "test/b 1", "test/a 2"]);
  assert.equal(node.messageBytes.length, 1);
});

await test("a stream carries the options of each call", LIMIT, async (t) => {
  const { node, group } = await start(t);
  await warmUp(group, node);
  await group.submit("", { traceparent: "command", timeoutMs: 100_000 });
  await group.query("", { traceparent: "query", consistency: "bounded", maxStalenessMs: 1_500 });
  await node.until(2);
  const [command, query] = node.received.map(({ fields }) => fields);
  assert(command?.has(4), "the ticket");
  assert(Number(command?.get(5)) > 0 && Number(command?.get(5)) <= 100_000, "the timeout");
  assert.equal(String(command?.get(6)), "command");
  assert.deepEqual([query?.get(4), query?.get(5), String(query?.get(7))], [4n, 1_500n, "query"]);
});

await test("messages stay small, large commands use HTTP, and large replies arrive", LIMIT, async (t) => {
  const { node, group } = await start(t);
  await warmUp(group, node);
  const medium = "m".repeat(MESSAGE_BYTES_MAX / 3);
  const payloads = [...Array<string>(20).fill(medium), "l".repeat(MESSAGE_BYTES_MAX)];
  const replies = await Promise.all(payloads.map((payload) => submit(group, payload)));
  assert.deepEqual(replies, [...payloads.slice(0, -1), "http"]);
  assert(Math.max(...node.messageBytes) <= MESSAGE_BYTES_MAX);

  node.handle = (request) => request.reply("r".repeat(2 ** 24));
  assert.equal((await submit(group, "")).length, 2 ** 24);
  node.handle = (request) => request.stream.write(Buffer.from([0, 0x7f, 0, 0, 0]));
  await assert.rejects(submit(group, ""), /may or may not have been applied.*exceeds/);
});

await test("a full stream holds commands back, and never sends the cancelled ones", LIMIT, async (t) => {
  const { node, group } = await start(t);
  await warmUp(group, node);
  node.handle = () => undefined;
  const [sent, queued] = [new AbortController(), new AbortController()];
  const send = ({ signal }: AbortController): Promise<Reply> => group.submit("", { ...ONCE, signal });
  const unknown = Array.from({ length: UNANSWERED_MAX }, () => assert.rejects(send(sent), OutcomeUnknownError));
  const cancelled = assert.rejects(send(queued), { name: "AbortError" });
  const last = submit(group, "last");
  await node.until(UNANSWERED_MAX);
  queued.abort();
  sent.abort();
  await Promise.all([cancelled, ...unknown]);

  node.handle = (request) => request.reply(request.payload);
  node.received[0]?.reply("");
  assert.equal(await last, "last");
  assert.equal(node.received.length, UNANSWERED_MAX + 1);
});

await test("only a reason proves that an ended stream did not submit a command", LIMIT, async (t) => {
  const { node, group } = await start(t);
  const echo = node.handle;
  const endings: [MockNode["handle"], object][] = [
    [(request) => request.end("PERMISSION_DENIED"), { name: "QuorateError", reason: "PERMISSION_DENIED" }],
    [(request) => request.end(), OutcomeUnknownError],
    [(request) => request.fail(""), OutcomeUnknownError],
    [(request) => request.stream.write(Buffer.from([0, 0, 0, 0, 2, 10, 9])), OutcomeUnknownError],
    [() => node.disconnect(), OutcomeUnknownError],
  ];
  for (const [handle, error] of endings) {
    node.handle = echo;
    await warmUp(group, node);
    node.handle = handle;
    await assert.rejects(submit(group, "a"), error);
    assert.deepEqual([node.received.length, node.fetched], [1, []]);
  }
});

await test("an answer directly before the end of its stream counts", LIMIT, async (t) => {
  const { node, group } = await start(t);
  await warmUp(group, node);
  node.handle = (request) => {
    request.reply("r".repeat(2 ** 20));
    request.end("PERMISSION_DENIED");
  };
  assert.equal((await submit(group, "")).length, 2 ** 20);
});

for (const streams of ["http1", "unimplemented", "ignore"] as const) {
  await test(`without a stream (${streams}), each command is sent once over HTTP`, LIMIT, async (t) => {
    const { node, group } = await start(t);
    node.streams = streams;
    assert.deepEqual(await Promise.all([submit(group, "a"), submit(group, "a")]), ["http", "http"]);
    assert.deepEqual([node.fetched, node.http2Connections], [["a", "a"], 1]);
  });
}

await test("with `batch: false`, no stream is opened", LIMIT, async (t) => {
  const { node, group } = await start(t, { batch: false });
  assert.deepEqual([await submit(group, "a"), node.http2Connections], ["http", 0]);
});

await test("a leader is remembered until it fails", LIMIT, async (t) => {
  const [{ node: follower, group }, leader] = await Promise.all([start(t), MockNode.start(t)]);
  const echo = follower.handle;
  follower.handle = (request) => request.fail("NOT_LEADER", { leader_address: leader.address });
  await warmUp(group, follower, leader);
  assert.deepEqual([await submit(group, "a"), follower.received.length], ["a", 0]);

  follower.handle = echo;
  await group.query("local", { consistency: "local" });
  leader.handle = (request) => request.fail("NODE_REMOVED");
  assert.equal(await submit(group, "b"), "http");
  assert.equal(await submit(group, "c"), "c");
  assert.deepEqual(
    leader.received.map(({ payload }) => payload),
    ["a", "b"],
  );
});

await test("a node forwards the commands of a leader that is unknown or unreachable", LIMIT, async (t) => {
  const closing = await listen(
    t,
    createServer((socket) => socket.destroy()),
  );
  for (const leader_address of [closing, "", "not an address"]) {
    const { node, group } = await start(t);
    node.handle = (request) => request.fail("NOT_LEADER", { leader_address });
    assert.deepEqual([await submit(group, "a"), node.fetched], ["http", ["a"]]);
  }
});

await test("a refused token is replaced together with its stream", LIMIT, async (t) => {
  let token = "old";
  const { node, group } = await start(t, { token: () => token });
  await warmUp(group, node);
  token = "new";
  node.handle = (request) => (request.token === "Bearer new" ? request.reply("warm") : request.fail("TOKEN_INVALID"));
  await submit(group, "a");
  const [refused] = node.received;
  assert.equal(refused?.token, "Bearer old");
  await warmUp(group);
  if (!refused.stream.closed) await once(refused.stream, "close");
});

await test("a typed request whose routing key the node must find uses HTTP", LIMIT, async (t) => {
  const { node, group } = await start(t);
  const typed = '\ufeff {"method":"add"}';
  await group.submit("first", { idempotencyKey: "k" });
  await warmUp(group, node);
  await group.submit(typed, { idempotencyKey: "k" });
  assert.equal(node.received.length, 0);
  await group.submit('{"raw":1}', { idempotencyKey: "k" });
  await node.until(1);

  node.handle = (request) => request.fail("KEY_REQUIRED");
  assert.equal(await submit(group, typed), "http");
  await assert.rejects(submit(group, "raw"), { reason: "KEY_REQUIRED" });
});

await test("a stream whose peer stops responding is replaced", LIMIT, async (t) => {
  const node = await MockNode.start(t);
  const freezes: (() => void)[] = [];
  const relay = createServer((client) => {
    const server = createConnection(Number(node.address.split(":")[1]), "127.0.0.1");
    for (const socket of [client, server]) t.after(() => socket.on("error", () => undefined).destroy());
    client
      .on("error", () => undefined)
      .pipe(server)
      .on("error", () => undefined)
      .pipe(client);
    freezes.push(() => server.unpipe(client));
  });
  const group = connect(t, [await listen(t, relay)]).group(GROUP);
  await warmUp(group, node);
  freezes.forEach((freeze) => freeze());
  // Each query is hedged over HTTP, until a new stream answers one.
  while ((await group.query("a")).text !== "a");
});

await test("a pending call keeps the process alive, and an idle client does not", LIMIT, async (t) => {
  const node = await MockNode.start(t);
  node.handle = (request) => void setTimeout(() => request.reply("late"), 200);
  // `beforeExit` follows an empty event loop. The second command shows that the stream was still open then.
  const source = `const group = new (require("quorate-client").Client)("${node.address}", { timeoutMs: 100000 }).group("${GROUP}");
    const submit = async () => { while ((await group.submit("", { atMostOnce: true })).text !== "late"); };
    submit().then(() => process.once("beforeExit", () => submit().then(() => console.log("done"))));`;
  const flags = ["--no-experimental-require-module", "--input-type=commonjs", "--eval", source];
  assert.equal((await promisify(execFile)(process.execPath, flags, LIMIT)).stdout, "done\n");
  assert.equal(node.received[0]?.stream, node.received[1]?.stream);
});

await test("closing the client closes its streams", LIMIT, async (t) => {
  const node = await MockNode.start(t);
  const client = connect(t, [node.address]);
  await warmUp(client.group(GROUP), node);
  node.handle = () => void client.close();
  await assert.rejects(submit(client.group(GROUP), "a"), OutcomeUnknownError);
  await client.close();
  const stream = node.received[0]?.stream;
  if (stream && !stream.closed) await once(stream, "close");
});

await test("a browser bundle has no code for streams", LIMIT, async () => {
  const stdin = { contents: 'export * from "quorate-client"', resolveDir: import.meta.dirname };
  const { metafile } = await build({ stdin, bundle: true, metafile: true, write: false });
  assert.deepEqual(
    Object.keys(metafile.inputs).filter((path) => /dist\/batch\/|protobuf/.test(path)),
    [],
  );
});
