import assert from "node:assert/strict";
import { test } from "node:test";
import { startDevNode } from "quorate-client/testing";
import type * as library from "./browser-page.js";
import { launch, serve, skip } from "./chromium.js";
import { Link } from "./network.js";
import { COUNTER, PROBE, RETAINED } from "./support.js";

/** The bundled package, which is a global variable of the page. */
declare const app: typeof library;

await test("in Chromium", { skip, timeout: 180_000 }, async (t) => {
  const { origin } = await serve(t, "browser-page.js");
  const node = await startDevNode(t, { origins: [origin] });
  const browser = await launch(t);
  const page = await browser.newPage();
  await page.goto(origin);

  /** Creates a group, and a handle to it in the page that connects through a proxy. */
  async function deploy(name: string, options = {}) {
    const direct = await node.deploy(name, COUNTER, options);
    const proxy = await Link.to(t, node.address);
    const target = { address: proxy.address, name };
    const group = await page.evaluateHandle(({ address, name }) => new app.Client(address).group(name), target);
    return { direct, proxy, group };
  }

  await t.test("a command whose connection is reset is applied once", async () => {
    const { proxy, group } = await deploy("web/commands");
    for (const [text, options] of Object.entries({ 1: {}, 2: { idempotencyKey: "order 7" } })) {
      proxy.loseNext = "quorate-outcome: reply";
      const reply = await group.evaluate((group, options) => group.submit("add 1", options), options);
      assert.deepEqual([reply.text, reply.repeated], [text, true]);
      assert(reply.index > 0n && reply.timeMs > 0);
    }
    assert.match(await group.evaluate((group) => group.submit("subtract 9").then(() => "", String)), /^RejectionError/);
    await assert.rejects(
      group.evaluate((group) => group.submit("add 1", { atMostOnce: true })),
      /browsers resend/,
    );
  });

  await t.test("a routed command whose connection is reset is applied once", async () => {
    const { proxy } = await deploy("web/routed");
    const group = await page.evaluateHandle(
      (address) =>
        new app.Client(address).createGroup("web/ranges", "web/routed@1", {
          sharding: { partitioning: "hashed", ranges: 2 },
        }),
      proxy.address,
    );
    // These keys belong to different ranges, each of which has its own counter.
    for (const key of ["a", "b"]) {
      proxy.loseNext = "quorate-outcome: reply";
      const reply = await group.evaluate((group, key) => group.forKey(key).submit("add 1"), key);
      assert.deepEqual([reply.text, reply.repeated], ["1", true]);
    }
  });

  await t.test("a refusal of the browser's own retry is an unknown outcome", async () => {
    const { direct, proxy, group } = await deploy("web/resend");
    const headers = [
      "access-control-allow-origin: *",
      "access-control-expose-headers: *",
      "quorate-reason: STORAGE_FULL",
    ];
    proxy.loseNext = "quorate-outcome: reply";
    proxy.onLoss = () =>
      (proxy.refusal = ["HTTP/1.0 429 Full", ...headers, "", '{"reason":"STORAGE_FULL"}'].join("\r\n"));
    const result = await group.evaluate((group) => group.submit("add 1").then(() => "", String));
    assert.match(result, /^OutcomeUnknownError.*STORAGE_FULL/);
    assert.equal((await direct.query("get")).text, "1");
  });

  await t.test("a watch and a follower resume without losing an event", async () => {
    const { direct, proxy, group } = await deploy("web/events", RETAINED);
    let value = 0;
    for (const follow of [false, true]) {
      const items = await group.evaluateHandle(
        async (group, follow) => (follow ? group.follow("get") : group.watch()),
        follow,
      );
      const next = () =>
        items.evaluate(async (items) => {
          const { value } = await items.next();
          return value && "text" in value && `${value.type} ${value.text}`;
        });
      if (follow) assert.equal(await next(), `snapshot ${value}`);
      for (const loseNext of ["event: message", undefined, "event: message"]) {
        proxy.loseNext = loseNext;
        await direct.submit("add 1");
        assert.equal(await next(), `event ${++value}`);
        assert.equal(proxy.loseNext, undefined);
      }
      await items.evaluate(async (items) => items.return(undefined));
    }
  });

  await t.test("a generated client converts native values", async () => {
    await node.deploy("web/typed", PROBE);
    const values = { int64: 2n ** 62n + 1n, time: new Date(1), bytes: new Uint8Array([251, 255]) };
    const echoed = await page.evaluate(
      ({ address, values }) => new app.Probe(new app.Client(address).group("web/typed")).echo(values),
      { address: node.address, values },
    );
    // The plugin returns `null` for the other fields.
    assert.deepEqual(Object.fromEntries(Object.entries(echoed).filter(([, value]) => value !== null)), values);
  });

  await t.test("watches leave a connection for commands", async () => {
    const { group } = await deploy("web/connections");
    const { sixth, total } = await group.evaluate(async (group) => {
      const watches = await Promise.all(Array.from({ length: 5 }, () => group.watch()));
      const sixth = await group.watch().then(() => "", String);
      watches[0]?.close();
      watches[0] = await group.watch();
      await Promise.all(Array.from({ length: 10 }, () => group.submit("add 1")));
      return { sixth, total: (await group.query("get")).text };
    });
    assert.match(sixth, /HTTP\/1 connections/);
    assert.equal(total, "10");
  });
});
