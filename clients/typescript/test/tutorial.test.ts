import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { context } from "esbuild";
import type { Page } from "playwright-core";
import { launch, skip } from "./chromium.js";
import { Reader, STEP_TIMEOUT_MS } from "./reader.js";

const checkout = process.env.QUORATE_CHECKOUT ?? "../..";
const FILES = ["seats/machine.ts", "seats/test/machine.test.ts", "web/app.ts", "web/index.html", "web/seats.ts"];

await test("the tutorial", { timeout: 3 * STEP_TIMEOUT_MS }, async (t) => {
  const reader = new Reader();
  t.after(() => reader.stop());
  const tutorial = readFileSync(join(checkout, "docs/tutorial.md"), "utf8");
  await reader.follow(tutorial);
  const list = (group: string) => {
    const seats = JSON.parse(reader.run(`quorate call ${group} list`)) as Record<"seat" | "state" | "price", string>[];
    return seats.map(({ seat, state, price }) => `${seat} ${state} €${price}`);
  };

  await t.test("ends with the files of the example", () => {
    for (const file of FILES) {
      const example = join(checkout, "examples/booking", file);
      if (process.env.QUORATE_WRITE_DOCS) writeFileSync(example, reader.read(file));
      assert.equal(reader.read(file), readFileSync(example, "utf8"), `update ${file} with QUORATE_WRITE_DOCS=1`);
    }
    assert(reader.read("seats/machine.ts").split("\n").length <= 60);
  });

  await t.test("migrates the stored seats", () => {
    assert.deepEqual(list(`--server ${reader.host}:7300 dev/seats`).slice(3, 5), ["A4 free €20", "B1 free €35"]);
  });

  await t.test("keeps two pages correct when the leader is killed", { skip }, async (t) => {
    const web = join(reader.directory, "web");
    const options = { entryPoints: [join(web, "app.ts")], outdir: web, nodePaths: [resolve("node_modules")] };
    const site = await context({ ...options, bundle: true, format: "esm" });
    t.after(() => site.dispose());
    await site.serve({ host: reader.host, port: 8000, servedir: web });

    // Pages connect to the first node, so its loss also breaks their event streams.
    reader.run("quorate group transfer shop/seats --to 1");
    const url = /`(http\S+group=\S+)`/.exec(tutorial)?.[1] ?? "";
    const browser = await launch(t, reader.host);
    const pages = [await browser.newPage(), await browser.newPage()] as const;
    const alerts: string[] = [];
    for (const page of pages) {
      page.setDefaultTimeout(STEP_TIMEOUT_MS);
      page.on("pageerror", (error) => alerts.push(error.message));
      page.on("dialog", (dialog) => {
        alerts.push(dialog.message());
        void dialog.dismiss();
      });
      await page.goto(url.replaceAll("127.0.0.1", reader.host));
    }
    const button = (page: Page, name: string) => page.getByRole("button", { name, disabled: false });
    const shown = (name: string) => Promise.all(pages.map((page) => button(page, name).waitFor()));

    await button(pages[0], "A1 free").click();
    await shown("A1 held");
    reader.run("quorate call shop/seats hold seat=A4 seconds=1");
    const group = JSON.parse(reader.run("quorate group describe shop/seats --output json")) as { leader_node: number };
    reader.run(`kill -9 $(cat node-${group.leader_node}.pid) && rm node-${group.leader_node}.pid`);

    // Both customers want A2 while the group has no leader.
    await Promise.all(pages.map((page) => button(page, "A2").click()));
    await button(pages[0], "A1 held").click();
    await button(pages[1], "A3 free").click();
    await button(pages[1], "A3 held").click();

    const expected = ["A1 sold €20", "A2 held €20", "A3 sold €20", "A4 free €20"];
    for (const seat of expected) await shown(seat);
    for (const page of pages) assert.deepEqual(await page.getByRole("button").allTextContents(), expected);
    assert.deepEqual(list("shop/seats"), expected);
    assert.equal(alerts.length, 1, alerts.join("\n"));
    assert.match(alerts.join(), /not available/);
  });
});
