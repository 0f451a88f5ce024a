// Stages an incident on three nodes, and opens the console only afterwards. With QUORATE_SCREENSHOTS set, each phase
// lasts long enough to show in the plots, and the screens are saved in screenshots/.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { appendFileSync, readFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import type { Browser, Page } from "playwright-core";
import { launch, MARKUP, open, row, screenshot, sees, skip, visit } from "./support/browser";
import { BINARY, Cluster, component, eventually } from "./support/cluster";

const SAVES = !!process.env.QUORATE_SCREENSHOTS;
const PHASE_MS = SAVES ? 20_000 : 0;
const MESSAGE = SAVES ? "order 1042" : MARKUP;
/** The first bytes of a sample in the file `history`. */
const SAMPLE_MARKER = Buffer.from([0xff, 1]);
const name = "acme/orders";

describe("the console, after an incident", { skip }, () => {
  let cluster: Cluster;
  let browser: Browser;
  let killedMs: number;
  const entries = (page: Page, hasText: string) => page.locator(".timeline li").filter({ hasText });
  const save = async (page: Page, screen: string) => SAVES && screenshot(page, `incident-${screen}`);

  async function quorate(line: string) {
    const env = { ...process.env, QUORATE_SERVER: cluster.address(), QUORATE_TOKEN: cluster.root };
    return (await promisify(execFile)(BINARY, line.split(" "), { env, cwd: cluster.directory })).stdout;
  }

  /** Waits until the timeline has an event of this kind. */
  const recorded = (kind: string) =>
    eventually(async () => {
      const { events } = await cluster.call("Monitor/Timeline", {});
      const event = events?.findLast((event) => event.kind === `TIMELINE_KIND_${kind}`);
      assert.ok(event, `no ${kind} in ${JSON.stringify(events)}`);
      return event;
    });

  /** Sends the same requests in every phase. */
  async function traffic({ traps = false } = {}) {
    for (let sent = 0, end = Date.now() + PHASE_MS; sent < 3 || Date.now() < end; sent++, await sleep(50)) {
      assert.match(await eventually(() => cluster.submit(name, `set ${MESSAGE}`)), traps ? /cannot store/ : /^ok$/);
      await eventually(() => cluster.query(name, "get"));
    }
  }

  before(async () => {
    [cluster, browser] = await Promise.all([Cluster.start(), launch()]);
    await cluster.upload(`${name}@1`, "faulty");
    // Version 2 traps on a command that version 1 accepts.
    const second = readFileSync(component("faulty"));
    assert.ok(second.includes("regression=0"), "faulty.wasm is outdated");
    second.write("regression=1", second.indexOf("regression=0"));
    await cluster.send(`v1/plugins/${name}@2`, second, "PUT");
    await cluster.call("Groups/Create", { name, plugin: `${name}@1` });
    await eventually(() => cluster.call("Groups/Transfer", { name, toNode: "3" }));
    await traffic();
    const file = `${cluster.directory}/3/history`;
    await eventually(async () => assert.ok(readFileSync(file).includes(SAMPLE_MARKER)));

    await cluster.kill(3);
    killedMs = Date.now();
    appendFileSync(file, readFileSync(file).subarray(0, 12));
    await recorded("NODE_LOST");
    await traffic();
    await quorate(`group upgrade ${name} ${name}@2`);
    await traffic({ traps: true });
    await quorate("backup key create KEY_FILE");
    await quorate(`backup create ARCHIVE ${name} --key-file KEY_FILE`);
    await quorate(`group rollback ${name}`);
    await traffic();
    cluster.startNode(3);
    for (const kind of ["TRAPPED", "ROLLED_BACK", "NODE_RECOVERED", "NODE_RETURNED"]) await recorded(kind);
    await traffic();
  });
  after(() => Promise.all([browser?.close(), cluster?.stop()]));

  test("tells what happened in order, and shows the trap once with a command that reproduces it", () =>
    visit(browser, cluster.url(), cluster.root, async (page) => {
      await eventually(async () => {
        const story = (await entries(page, "").allInnerTexts()).reverse().join("\n");
        assert.match(
          story,
          /3 became unavailable.*upgraded.*orders@2 trapped.*rolled back.*3 restarted after an unclean/s,
        );
        assert.match(story, /Node [12] was elected leader/);
      });
      for (const text of ["Plugin upgraded", "trapped", "rolled back"])
        assert.equal(await entries(page, text).count(), 1);
      await sees(entries(page, "trapped"), MESSAGE);
      const command = await entries(page, "trapped").locator(".command").innerText();
      assert.match(await quorate(command.replace("quorate ", "")), /trap/);
      await sees(page.getByRole("region", { name: "Memory" }), /MiB|GiB/);
      await save(page, "overview");

      await entries(page, "trapped").getByRole("button").click();
      await page.waitForURL(/period=\d+-\d+/);
      await sees(page, "Plugin upgraded");
      await open(page, "overview?period=60000-1000000");
      await sees(page, "Nothing was recorded");
      await open(page, "nodes");
      await sees(page.getByRole("region", { name: "Zone c" }), /CPU load[\d.]+%Memory[\d.]+ .iBDisk\d/);
      await save(page, "nodes");
      await open(page, `groups/${name}/logs`);
      await sees(row(page, MESSAGE), /^trap$/);
      const indexes = await row(page, MESSAGE).locator("td:last-child").allInnerTexts();
      assert.ok(indexes.length >= 3);
      assert.deepEqual(indexes, [...new Set(indexes)], "one row for each trap");
    }));

  test("keeps a node's samples across a crash and a torn write", () =>
    eventually(async () => {
      const { nodes } = await cluster.call("Monitor/History", { node: "3", periodMs: "3600000", count: 1000 });
      const times = nodes![0].samples!.map(({ timeMs }) => Number(timeMs));
      assert.ok(times[0] + 5000 <= killedMs && times.at(-1)! > killedMs, `${times}`);
    }));

  test("shows a group's events only to its tenant and to operators, and the message only to the tenant", async () => {
    await cluster.call("Access/CreateTenant", { name: "other" });
    await quorate("tenant quota acme --groups 1");
    await eventually(async () =>
      assert.match(JSON.stringify(await cluster.call("Monitor/Timeline", {})), /groups quota/),
    );
    for (const [role, tenant, expected] of [
      ["read", "acme", [true, true]],
      ["operator", "", [true, false]],
      ["admin", "other", [false, false]],
    ] as const) {
      await visit(browser, cluster.url(), await cluster.token(role, tenant), async (page) => {
        await sees(page, "Node 3 became unavailable");
        const text = await page.locator(".timeline").innerText();
        assert.deepEqual([text.includes("acme"), text.includes(MESSAGE)], expected, role);
        assert.equal(/acme has reached its groups quota.*Ongoing/s.test(text), expected[0], role);
      });
    }
    await quorate("tenant quota acme --remove groups");
  });

  test("records freezes, membership changes and splits", async () => {
    const fragile = "acme/fragile";
    await cluster.call("Groups/Create", { name: fragile, plugin: `${name}@1`, freezeAfterTraps: 1 });
    await eventually(() => cluster.submit(fragile, "trap"));
    await cluster.call("Groups/Unfreeze", { name: fragile });
    for (const kind of ["FROZEN", "UNFROZEN"]) assert.deepEqual((await recorded(kind)).groups, [fragile]);
    await cluster.call("Groups/ChangeMembers", { name: fragile, remove: ["2"] });
    await cluster.upload("acme/kv@1", "kv");
    const sharding = { partitioning: "PARTITIONING_ORDERED" as const };
    await cluster.call("Groups/Create", { name: "acme/carts", plugin: "acme/kv@1", sharding });
    await eventually(() => cluster.call("Groups/Split", { name: "acme/carts", at: btoa("m") }));
    assert.equal((await recorded("MOVED")).before, "2");
    await recorded("SPLIT");
    const { events } = await cluster.call("Monitor/Timeline", { group: "acme/carts" });
    const kinds = events!.map(({ kind }) => kind);
    assert.ok(kinds.includes("TIMELINE_KIND_SPLIT") && !kinds.includes("TIMELINE_KIND_FROZEN"));
  });

  test("still tells it without a quorum, in Chinese", async () => {
    for (const id of [2, 3]) await cluster.kill(id);
    const steps = async (page: Page) => {
      await sees(entries(page, "acme/orders@2 运行异常"), MESSAGE);
      await sees(page, "与多数派失去联系");
      await sees(entries(page, "groups quota"), "已不再出现");
      await sees(page.getByRole("region", { name: "内存" }), /MiB|GiB/);
      await save(page, "no-quorum-zh");
    };
    await visit(browser, cluster.url(), cluster.root, steps, { locale: "zh-CN" });
  });
});
