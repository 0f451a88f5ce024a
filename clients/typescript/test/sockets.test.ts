// Tests of the WebSocket for live queries, against `quorate dev`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { promisify } from "node:util";
import type * as library from "quorate-client";
import { Client } from "quorate-client";
import { launch, serve, skip } from "./chromium.js";
import { Profiles } from "./profiles.js";
import { Link } from "./network.js";
import { Servers } from "./servers.js";
import { OWN_HOST, PROBE, STEP_TIMEOUT_MS } from "./support.js";

/** A global variable of the page. */
declare const app: typeof library;

const PROFILE = '{"method":"profile","args":{}}';
const PATIENT = { timeoutMs: STEP_TIMEOUT_MS };

await test("under quorate dev", { timeout: 2 * STEP_TIMEOUT_MS }, async (t) => {
  const site = await serve(t, "browser-page.js");
  const [servers, address, provider] = [new Servers(t, [7300]), `${OWN_HOST}:7300`, `${OWN_HOST}:7310`];
  const flags = `--listen ${address} --users=${provider} --allow-origin ${site.origin} --folder data --output json`;
  const dev = servers.start(`dev ${flags}`);
  await once(dev.stdout, "data");
  await servers.run(`plugin upload dev/probe@1 ${PROBE}`);
  await servers.run("group create dev/probe --plugin dev/probe@1");
  const token = await servers.run(`issuer test-token ada --provider ${provider}`, false);
  const direct = new Client(address, { token, ...PATIENT });
  t.after(() => direct.close());
  const note = (text: string) => new Profiles(direct.group("dev/probe")).note(text);

  await t.test("queries share one connection, unless they are too large", async (t) => {
    const link = await Link.to(t, address);
    const client = new Client(link.address, { token, ...PATIENT });
    t.after(() => client.close());
    const paddings = [...Array.from({ length: 20 }, (_, bytes) => bytes), 23_000, 24_000];
    const queries = paddings.map((bytes) => client.group("dev/probe").live(PROFILE + " ".repeat(bytes)));
    for (const query of queries) await query.next();
    await note("shared");
    for (const query of queries) assert.equal((await query.next()).value?.type, "answer");
    assert.equal(client.connection, "live");
    assert(link.sockets.size >= 1 && link.sockets.size <= 4, "slow answers may add sockets");
    assert.equal(link.streams.size, 1);
  });

  for (const proxy of [{ stripsUpgrades: true }, { knowsSocketPath: false }])
    await t.test(`a proxy with ${JSON.stringify(proxy)} gets requests`, async (t) => {
      const link = await Link.to(t, address);
      Object.assign(link, proxy);
      const client = new Client(link.address, { token, ...PATIENT });
      t.after(() => client.close());
      const query = client.group("dev/probe").live(PROFILE);
      await query.next();
      await note(JSON.stringify(proxy) + "stripped");
      const { value } = await query.next();
      assert(value?.type === "answer" && value.text.includes("stripped"));
      assert.deepEqual([link.sockets.size, link.streams.size], [0, 1]);
    });

  await t.test("a process exits once it has left its query, even if the node is silent", async (t) => {
    const link = await Link.to(t, address);
    const program = `import { Client } from "quorate-client";
      for await (const _ of new Client("${link.address}", ${JSON.stringify(PATIENT)}).group("dev/probe").live("x")) {
        console.log("answered");
        await new Promise((resolve) => process.stdin.on("end", resolve).resume());
        break;
      }`;
    const exited = promisify(execFile)(process.execPath, ["--input-type=module", "--eval", program]);
    await once(exited.child.stdout ?? exited.child, "data");
    link.drop();
    exited.child.stdin?.end();
    assert.equal((await exited).stderr, "");
  });

  await t.test("in Chromium", { skip }, async (t) => {
    const context = await (await launch(t)).newContext();
    context.setDefaultTimeout(STEP_TIMEOUT_MS);

    /** Opens a tab that shows its state, and the number of its queries that show `expected`. */
    async function openTab(link: { address: string }, count: number, expected: string) {
      const page = await context.newPage();
      await page.goto(site.href);
      const settings = { address: link.address, token, count, expected, query: PROFILE, timeoutMs: STEP_TIMEOUT_MS };
      const client = await page.evaluateHandle(({ address, token, count, expected, query, timeoutMs }) => {
        const client = new app.Client(address, { token, timeoutMs });
        const current = new Set<number>();
        const draw = () => (document.body.textContent = `${client.connection} ${current.size}`);
        client.onConnection(draw);
        const follow = async (index: number) => {
          for await (const item of client.group("dev/probe").live(query + " ".repeat(index), { onState: draw })) {
            if (item.type === "answer" && item.text.includes(expected)) current.add(index);
            draw();
          }
        };
        for (let index = 0; index < count; index++) void follow(index);
        return client;
      }, settings);
      return { page, client, shows: (text: string) => page.getByText(text, { exact: true }).waitFor() };
    }

    await t.test("three tabs of one user have 100 live queries each, and can send commands", async (t) => {
      const link = await Link.to(t, address);
      const tabs = await Promise.all([1, 2, 3].map(() => openTab(link, 100, "from a tab")));
      for (const { shows } of tabs) await shows("live 0");
      const command = '{"method":"note","args":{"text":"from a tab"}}';
      await tabs[0]?.client.evaluate((client, command) => client.group("dev/probe").submit(command), command);
      for (const { shows } of tabs) await shows("live 100");
      assert.equal(link.streams.size, 0);
      for (const { page } of tabs) await page.close();
    });

    await t.test("queries that find no connection at an older node move to the next address", async (t) => {
      const [older, newer] = [
        Object.assign(await Link.to(t, address), { stripsUpgrades: true }),
        await Link.to(t, address),
      ];
      const { page, shows } = await openTab({ address: `${older.address},${newer.address}` }, 20, "ada");
      await shows("live 20");
      await page.close();
    });

    for (const stripsUpgrades of [false, true]) {
      const transport = stripsUpgrades ? "a request" : "a socket";
      await t.test(`a silent node is noticed within five seconds on ${transport}`, async (t) => {
        // The page's clock advances only on request.
        await context.clock.install({ time: 0 });
        await context.clock.pauseAt(3_600_000);
        const link = Object.assign(await Link.to(t, address), { stripsUpgrades });
        const { page, client, shows } = await openTab(link, 1, "ada");
        await shows("live 1");
        link.drop();
        await context.clock.runFor(4_000);
        assert.equal(await client.evaluate(({ connection }) => connection), "live");
        await context.clock.runFor(1_000);
        await shows("reconnecting 1");
        link.restore();
        await context.clock.resume();
        await shows("live 1");
        await page.close();
      });
    }
  });

  await t.test("queries stay on a socket when their node restarts", async (t) => {
    const link = await Link.to(t, address);
    const client = new Client(link.address, { token, ...PATIENT });
    t.after(() => client.close());
    const query = client.group("dev/probe").live(PROFILE);
    await query.next();
    const next = query.next();
    dev.kill("SIGTERM");
    await once(dev, "exit");
    await once(servers.start(`dev ${flags}`).stdout, "data");
    await note("restarted");
    await next;
    assert.equal(link.streams.size, 0);
  });
});
