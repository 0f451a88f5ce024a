import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { inspect, promisify } from "node:util";
import {
  Client,
  type FollowItem,
  OutcomeUnknownError,
  RejectionError,
  TrapError,
  type WatchItem,
} from "quorate-client";
import { startDevNode } from "quorate-client/testing";
import { Link } from "./network.js";
import { COUNTER, listen, RETAINED } from "./support.js";

const INVALID = { name: "QuorateError", reason: "INVALID_ARGUMENT" };

async function next(items: AsyncIterator<WatchItem | FollowItem, undefined>): Promise<string> {
  const { value } = await items.next();
  return value && "text" in value ? `${value.type} ${value.text}` : (value?.type ?? "end");
}

await test("in Node.js", { timeout: 120_000 }, async (t) => {
  const node = await startDevNode(t);
  const proxy = await Link.to(t, node.address);
  const proxied = new Client(proxy.address, { batch: false });
  t.after(() => proxied.close());

  await t.test("each result has its own type", async () => {
    const group = await node.deploy("test/results", COUNTER);
    assert.equal((await group.submit("add 2")).text, "2");
    await assert.rejects(group.submit("subtract 3"), RejectionError);
    await assert.rejects(group.submit("trap"), TrapError);
    await assert.rejects(node.client.group("test/none").submit(""), { reason: "GROUP_NOT_FOUND", remedy: /./ });
    proxy.loseNext = "quorate-outcome";
    await assert.rejects(proxied.group(group.name).submit("add 1", { atMostOnce: true }), OutcomeUnknownError);
    assert.equal((await group.query("get")).text, "3");
  });

  /** Runs a CommonJS script that has `client` and `group`, and returns its output. */
  const run = async (group: string, options: string, script: string, flags: string[], env = {}) => {
    const source = `const client = new (require("quorate-client").Client)("${node.address}", ${options});
      const group = client.group("${group}");
      (async () => console.log(${script}))().finally(() => client.close());`;
    const line = [...flags, "--input-type=commonjs", "--eval", source];
    return (await promisify(execFile)(process.execPath, line, { env, timeout: 30_000 })).stdout.trim();
  };

  await t.test("CommonJS can load the package", async () => {
    const { name } = await node.deploy("test/commonjs", COUNTER);
    const script = `(await group.query("get")).text, require("quorate-client/typed").TypedGroup.name,
      require("quorate-client/testing").startDevNode.name`;
    // Jest, and Node.js before 20.19, cannot require an ES module.
    assert.equal(await run(name, "{}", script, ["--no-experimental-require-module"]), "0 TypedGroup startDevNode");
    assert.equal(await run(name, "{}", 'client instanceof (await import("quorate-client")).Client', []), "true");
  });

  await t.test("a proxy is used only on request", async (t) => {
    const { name } = await node.deploy("test/proxy", COUNTER);
    const targets = new Set<string | undefined>();
    const server = createServer().on("connect", (request, socket) => {
      targets.add(request.url);
      const target = connect(Number(node.address.split(":")[1]), "127.0.0.1");
      socket.on("error", () => target.destroy()).write("HTTP/1.1 200 OK\r\n\r\n");
      socket.pipe(target.on("error", () => socket.destroy())).pipe(socket);
    });
    const env = { HTTP_PROXY: `http://${await listen(t, server)}` };
    const add = (options: string) => run(name, options, '(await group.submit("add 1")).text', [], env);
    assert.deepEqual([await add("{}"), [...targets]], ["1", []]);
    assert.deepEqual([await add("{ useProxy: true }"), [...targets]], ["2", [node.address]]);
  });

  await t.test("a retry sends the original bytes and is applied once", async () => {
    const { name } = await node.deploy("test/retry", COUNTER);
    const buffer = Buffer.from("add 1");
    proxy.loseNext = "quorate-outcome";
    const pending = proxied.group(name).submit(buffer);
    buffer.write("add 9");
    const { text, repeated } = await pending;
    assert.deepEqual([text, repeated], ["1", true]);
  });

  await t.test("a command whose stream breaks is applied once", async (t) => {
    const { name } = await node.deploy("test/broken", COUNTER);
    const client = new Client(proxy.address);
    t.after(() => client.close());
    const group = client.group(name);
    proxy.loseNext = "1000000";
    const { text, repeated } = await group.submit("add 1000000");
    assert.deepEqual([text, repeated], ["1000000", true]);
    proxy.loseNext = "2000000";
    await assert.rejects(group.submit("add 1000000", { atMostOnce: true }), OutcomeUnknownError);
    assert.equal((await group.query("get")).text, "2000000");
  });

  await t.test("a stream and HTTP give the same results", async (t) => {
    await node.deploy("test/same", COUNTER);
    const sharding = { partitioning: "ordered", splitAt: ["m"] } as const;
    const { name } = await node.client.createGroup("test/same-ranges", "test/same@1", { sharding });
    // Any command over HTTP will fail through this proxy.
    const streamsOnly = await Link.to(t, node.address);
    const streaming = new Client(streamsOnly.address);
    t.after(() => streaming.close());
    await streaming.group("test/same").submit("add 1", { idempotencyKey: "first" });
    streamsOnly.refusal = "HTTP/1.1 502 Bad Gateway\r\n\r\n";

    await proxied.group(name).forKey("m").submit("add 7");
    const calls: ((client: Client) => Promise<unknown>)[] = [
      ...["add 1", "subtract 9", "trap"].map((command) => (client: Client) => {
        return client
          .group(name)
          .forKey("a")
          .submit(command, { idempotencyKey: `"${command}` });
      }),
      (client) =>
        client
          .group(name)
          .forKey("m")
          .query("get")
          .then(({ text }) => text),
      (client) =>
        client
          .group(name)
          .beforeKey("m")
          .query("get")
          .then(({ text }) => text),
      (client) => client.group(name).query("get"),
      (client) => client.group("test/same").query("get", { consistency: "bounded", maxStalenessMs: 2 ** 40 }),
      (client) => client.group("test/same").query("get", { consistency: "bounded", maxStalenessMs: 0.5 }),
      (client) => client.group("test/same").query("get", { consistency: "eventual" as "local" }),
      (client) => client.group("test/none").submit("", { atMostOnce: true }),
    ];
    for (const call of calls) {
      const result = (client: Client): Promise<unknown> => call(client).catch((error: unknown) => error);
      await result(proxied);
      assert.deepEqual(await result(streaming), await result(proxied), call.toString());
    }
  });

  await t.test("cancelled callers neither block nor fail others", async () => {
    const group = await node.deploy("test/window", COUNTER, { limits: { session_commands_max: 2, sessions_max: 1 } });
    // The first round cancels the caller that opens the session, and the second those in and behind the window.
    for (const total of ["20", "40"]) {
      const controller = new AbortController();
      const cancelled = Array.from({ length: 20 }, () => group.submit("add 100", { signal: controller.signal }));
      const others = Array.from({ length: 20 }, () => group.submit("add 1"));
      controller.abort();
      await Promise.all([...others, ...cancelled.map((call) => assert.rejects(call, { name: "AbortError" }))]);
      assert.equal((await group.query("get")).text, total);
    }
  });

  await t.test("keys that differ only in spaces or quotes are distinct", async () => {
    const group = await node.deploy("test/keys", COUNTER);
    for (const repeated of [false, true]) {
      for (const idempotencyKey of ["a", " a", '"a"', "a\\", '"'.repeat(255)]) {
        assert.equal((await group.submit("add 1", { idempotencyKey })).repeated, repeated);
      }
    }
    await group.submit("add 1", { idempotencyKey: 17 as unknown as string });
    assert((await group.submit("add 1", { idempotencyKey: "17" })).repeated);
    await assert.rejects(group.submit("add 2", { idempotencyKey: "a" }), { reason: "IDEMPOTENCY_KEY_REUSED" });
  });

  await t.test("an event has the position of its command", async () => {
    const group = await node.deploy("test/position", COUNTER);
    const watch = await group.watch();
    const reply = await group.submit("add 1");
    const { value: event } = await watch.next();
    assert(event?.type === "event");
    assert.deepEqual([event.index, event.ordinal, event.timeMs], [reply.index, reply.ordinal, reply.timeMs]);
    assert.equal(watch.cursor, event.cursor);
  });

  await t.test("a consumer acknowledges events that its filter skips", async () => {
    const group = await node.deploy("test/consumer", COUNTER, RETAINED);
    assert(await group.createConsumer("billing"));
    await group.submit("add 1");
    assert.equal((await group.listConsumers())[0]?.pendingEvents, 1);
    const watch = await group.watch({ consumer: "billing", topics: ["a&topic=changed"], progress: true });
    assert.equal(await next(watch), "progress");
    await group.acknowledge("billing", watch.cursor);
    assert.equal((await group.listConsumers())[0]?.pendingEvents, 0);
    assert(await group.deleteConsumer("billing"));
  });

  await t.test("closing ends a pending read, and aborting throws", async () => {
    const client = new Client(node.address);
    const group = client.group((await node.deploy("test/close", COUNTER)).name);
    const controller = new AbortController();
    const [closed, aborted] = await Promise.all([group.watch(), group.watch({ signal: controller.signal })]);
    const follower = group.follow("get");
    assert.equal(await next(follower), "snapshot 0");
    const reads = [next(closed), next(aborted), next(follower)] as const;
    closed.close();
    assert.equal(await reads[0], "end");
    controller.abort();
    await assert.rejects(reads[1], { name: "AbortError" });
    await client.close();
    assert.equal(await reads[2], "end");
    await assert.rejects(group.query("get"), /the client is closed/);
  });

  await t.test("invalid arguments are refused", async () => {
    for (const addresses of [[], "", `ftp://${node.address}`, `${node.address}/path`, `user:pw@${node.address}`]) {
      assert.throws(() => new Client(addresses), INVALID);
    }
    assert.throws(() => new Client(`http://${node.address}`, { tls: true }), INVALID);
    assert.throws(() => new Client(node.address, { tls: { ca: "ca.pem" } }), INVALID);
    for (const name of ["a", "a/..", "a/b/c", "a/b?c"]) {
      assert.throws(() => node.client.group(name), { reason: "INVALID_NAME" });
    }
    const group = await node.deploy("test/invalid", COUNTER);
    for (const options of [
      { timeoutMs: NaN },
      { idempotencyKey: "" },
      { idempotencyKey: "é" },
      { traceparent: "\n" },
    ]) {
      await assert.rejects(group.submit("add 1", options), INVALID);
    }
    await assert.rejects(group.submit({} as string), INVALID);
    await assert.rejects(group.query("get", { maxStalenessMs: 5 }), INVALID);
    await assert.rejects(group.watch({ afterIndex: 0n, fromOldest: true }), INVALID);
    for (const limits of [{ misspelled: 1 }, { event_retention_ms: Infinity }]) {
      await assert.rejects(node.client.createGroup("test/limits", "test/invalid@1", { limits }), INVALID);
    }
  });

  await t.test("a token appears in no output", async () => {
    const client = new Client(node.address, { token: "secret\nsecret" });
    await assert.rejects(client.group("test/none").query("get"), (error) => {
      assert.match(String(error), /the token/);
      return !inspect([error, client], { depth: null, showHidden: true }).includes("secret");
    });
  });
});

await test("a sent command that is cancelled with a rejection has an unknown outcome", async (t) => {
  const controller = new AbortController();
  const server = createServer(() => controller.abort(new RejectionError(new Uint8Array(), 1n, false)));
  const client = new Client(await listen(t, server));
  t.after(() => client.close());
  const options = { atMostOnce: true, signal: controller.signal };
  await assert.rejects(client.group("test/any").submit("add 1", options), OutcomeUnknownError);
});

await test("a watch resumes after a failure of all replicas", async (t) => {
  const reason = "REPLICA_FAILED";
  const started = 'event: started\ndata: {"cursor":"a"}\n\n';
  let requests = 0;
  const server = createServer((_, response) => {
    if (++requests === 1) response.end(started);
    else if (requests === 2) response.writeHead(503, { "quorate-reason": reason }).end(JSON.stringify({ reason }));
    else response.end(`${started}data: {"cursor":"b","payload":"${btoa("1")}"}\n\n`);
  });
  const client = new Client(await listen(t, server));
  t.after(() => client.close());
  assert.equal(await next(await client.group("test/any").watch()), "event 1");
});

await test("the fixture explains a missing binary", async (t) => {
  await assert.rejects(startDevNode(t, { binary: "/nonexistent/quorate" }), /QUORATE_BINARY/);
});

await test("the fixture finds the packaged server", async (t) => {
  const cwd = await mkdtemp(join(tmpdir(), "quorate-"));
  t.after(() => rm(cwd, { recursive: true }));
  const bin = join(cwd, "node_modules/quorate-server/bin");
  await mkdir(bin, { recursive: true });
  await writeFile(join(bin, "quorate"), "#!/bin/sh\necho from the package >&2\n", { mode: 0o755 });
  const script = `import("${import.meta.resolve("quorate-client/testing")}").then((m) => m.startDevNode())`;
  await assert.rejects(promisify(execFile)(process.execPath, ["-e", script], { cwd, env: {} }), /from the package/);
});
