// Saves every screen of a cluster under light load in screenshots/.

import { setTimeout as sleep } from "node:timers/promises";
import { button, fill, launch, open, screenshot, sees, signIn, visit } from "./support/browser";
import { Cluster } from "./support/cluster";
import { nacosScreenshots } from "./support/nacos-screenshots";
import { createSample, order, SCREENS } from "./support/sample";

const PLOT_MS = 60_000;

const cluster = await Cluster.start();
const browser = await launch();
let loading = true;

async function generateLoad() {
  for (let step = 0; loading; step++) {
    const key = `${"ahhhqq"[step % 6]}${step}`;
    await cluster.submit("acme/carts", `put ${key} ${"x".repeat(2000)}`, `?key=${key}`);
    for (let read = 0; read < 2; read++) await cluster.query("acme/carts", `get ${key}`, `?key=${key}`);
    if (step % 8 === 0) await order(cluster, "add", { name: "books", amount: 1 });
    await sleep(50 + 30 * Math.sin(step / 60));
  }
}

try {
  await createSample(cluster);
  await cluster.upload("acme/orders@2", "probe-rust");
  await cluster.call("Groups/Upgrade", { name: "acme/orders", plugin: "acme/orders@2" });
  await cluster.call("Groups/Create", { name: "acme/trial", plugin: "acme/kv@1" });
  await cluster.call("Groups/Delete", { name: "acme/trial" });
  // An exhausted quota gives the overview a problem to show.
  const [{ pluginBytes }] = (await cluster.call("Access/ListTenants", { name: "acme" })).tenants!;
  await cluster.call("Access/ChangeTenant", {
    name: "acme",
    quotas: { groupsMax: "20", storedBytesMax: `${2 ** 30}`, pluginBytesMax: pluginBytes },
  });
  await cluster.token("publish", "acme", "deploy");
  await visit(browser, cluster.url(), "", async (page) => {
    await sees(page, "Sign in");
    await screenshot(page, "sign-in");
    await signIn(page, cluster.root);
    const load = generateLoad();
    await sleep(PLOT_MS);
    for (const screen of SCREENS) {
      await open(page, screen);
      if (screen.endsWith("events")) await sees(page, "books");
      if (screen.endsWith("playground")) {
        await fill(page, { call: "add", "args.name": "books", "args.amount": "2" });
        await button(page, "Submit command").click();
        await sees(page, /^Reply$/);
      }
      await screenshot(page, screen.replace(/\W/g, "-"));
    }
    loading = false;
    await load;
    await open(page, "groups");
    await button(page, "Create group").click();
    await fill(page, { name: "acme/stock", plugin: "acme/kv@1", sharding: "hashed" });
    await screenshot(page, "create-group");
    await button(page, "Cancel").click();
    await cluster.call("Access/ChangeTenant", { name: "acme", quotas: {} });
    await nacosScreenshots(cluster, page);
    for (const id of [2, 3]) await cluster.kill(id);
    await page.locator("main > [role=alert]").first().waitFor();
    await open(page, "overview");
    await screenshot(page, "no-quorum");
  });
} finally {
  await browser.close();
  await cluster.stop();
}
