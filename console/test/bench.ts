// Measures the time from a fresh page load until every panel of a screen has its data, with many groups.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { launch, visit } from "./support/browser";
import { Cluster } from "./support/cluster";
import { createSample, SCREENS } from "./support/sample";

const CREATORS = 64;
const ROUNDS = 3;
/** The time in which new groups hibernate. */
const SETTLE_MS = 15_000;

const groups = Number(parseArgs({ options: { groups: { type: "string", default: "10000" } } }).values.groups);
assert.ok(Number.isInteger(groups) && groups >= 0, "--groups needs a whole number");
const cluster = await Cluster.start();
const browser = await launch();
try {
  await createSample(cluster);
  let next = 0;
  const create = async () => {
    while (next < groups) await cluster.call("Groups/Create", { name: `acme/group-${next++}`, plugin: "acme/kv@1" });
  };
  console.log(`creating ${groups} groups`);
  await Promise.all(Array.from({ length: CREATORS }, create));
  await sleep(SETTLE_MS);
  await visit(browser, cluster.url(), cluster.root, async (page) => {
    console.log("| Screen | Median (ms) | Slowest (ms) |\n| --- | --- | --- |");
    for (const screen of [...SCREENS, "groups?search=99"]) {
      const times: number[] = [];
      for (let round = 0; round < ROUNDS; round++) {
        await page.goto("about:blank");
        await page.goto(`${cluster.url()}/console/#/${screen}`);
        const loaded = await page.waitForFunction(
          () => document.querySelector("main h1") && !document.querySelector("[aria-busy]") && performance.now(),
        );
        times.push(Math.round(Number(await loaded.jsonValue())));
        assert.deepEqual(await page.getByRole("alert").or(page.getByText("Incomplete:")).allInnerTexts(), []);
      }
      times.sort((a, b) => a - b);
      console.log(`| ${screen} | ${times[ROUNDS >> 1]} | ${times.at(-1)} |`);
    }
  });
} finally {
  await browser.close();
  await cluster.stop();
}
