// Tests the Data tab against a real cluster.

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { button, fill, launch, MARKUP, open, row, sees, skip, visit } from "./support/browser";
import { Cluster, eventually } from "./support/cluster";

const INT64_MAX = "9223372036854775807";

describe("the Data tab", { skip }, () => {
  let cluster: Cluster;
  let browser: Browser;
  const asRole = async (role: string, steps: (page: Page) => Promise<unknown>) =>
    visit(browser, cluster.url(), await cluster.token(role), steps);
  const shop = (method: string, args: object) =>
    eventually(() => cluster.submit("acme/shop", JSON.stringify({ method, args })));

  before(async () => {
    [cluster, browser] = await Promise.all([Cluster.start(), launch()]);
    const sharding = { partitioning: "PARTITIONING_ORDERED" as const, splitAt: [btoa("m")] };
    for (const [name, plugin] of Object.entries({ shop: "probe-rust", settings: "kv", visits: "counter" })) {
      await cluster.upload(`acme/${name}@1`, plugin);
      const group = { name: `acme/${name}`, plugin: `acme/${name}@1` };
      await cluster.call("Groups/Create", name === "shop" ? { ...group, sharding } : group);
    }
    await shop("fillOrders", { route: "berlin", start: 0, count: 40 });
    await shop("fillOrders", { route: "paris", start: 100, count: 20 });
    await shop("putOrder", { route: "paris", id: 999, order: { status: MARKUP, total: INT64_MAX, paid: true } });
    await eventually(() => cluster.submit("acme/settings", "put-expiring greeting hello 86400000"));
  });
  after(() => Promise.all([browser?.close(), cluster?.stop()]));

  test("pages through a table and an index across ranges, and shows rows as exact text", () =>
    asRole("publish", async (page) => {
      const rows = page.getByRole("region", { name: "Rows", exact: true });
      await open(page, "groups/acme/shop/data?source=orders");
      await sees(row(rows, "paris"), '"c109"');
      assert.equal(await rows.locator("tbody tr").count(), 50);
      await button(rows, "Next").click();
      await sees(row(rows, INT64_MAX), "<img id=injected");
      assert.equal(await rows.locator("tbody tr").count(), 11);

      await sees(row(page, "byCode"), /^Built$/);
      await page.getByRole("link", { name: "byStatus" }).click();
      await sees(rows, '["s0",0]');
      await fill(rows, { key: "berlin", prefix: "s3", reverse: "on" });
      await sees(rows.locator("tbody tr:first-child:nth-last-child(4)"), '["s3",33]');
      await fill(rows, { prefix: "[1]" });
      await sees(rows.getByRole("alert"), "expected a string");
    }));

  test("shows kv to the backup role, and explains a group without tables", () =>
    asRole("backup", async (page) => {
      await open(page, "groups/acme/settings/data");
      await sees(row(page, '"greeting"'), '"hello"');
      await sees(row(page, '"greeting"'), /^in /);
      await open(page, "groups/acme/visits/data");
      await sees(page, "No tables");
      await sees(page, "its plugin keeps its state in memory");
    }));

  test("is not available to the write role", () =>
    asRole("write", async (page) => {
      await open(page, "groups/acme/shop/data");
      await sees(page, "Requires one of these roles: publish");
    }));
});
