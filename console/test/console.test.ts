// The tests share one cluster and run in order. The last one destroys its quorum.

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import {
  act,
  button,
  disabledFor,
  fill,
  launch,
  MARKUP,
  open,
  row,
  sees,
  showsNoError,
  signIn,
  skip,
  sources,
  visit,
} from "./support/browser";
import { Cluster, component, eventually } from "./support/cluster";
import { startProxy } from "./support/proxy";
import { createSample, order, SCREENS } from "./support/sample";

const FIRST_SCREEN_BYTES_MAX = 150_000;

/** A screen, one of its buttons, and the roles other than the cluster admin for which the button is enabled. */
const GUARDED = [
  ["groups/acme/orders/playground", "Submit command", ["write", "publish", "admin"]],
  ["groups", "Create group", ["publish", "admin"]],
  ["groups/acme/orders/versions", "Upgrade", ["publish", "admin"]],
  ["groups/acme/orders/overview", "Take snapshot", ["operator"]],
  ["tokens", "Create token", ["admin"]],
  ["tenants", "Create tenant", []],
] as [string, string, string[]][];

const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true });

/** Submits the playground's form, and returns the text of the response. */
async function play(page: Page, fields: Record<string, string>) {
  await fill(page, fields);
  await page.getByRole("button", { name: /Submit command|Run query/ }).click();
  return region(page, "Response").locator("pre, [role=alert]").innerText();
}

describe("the console", { skip }, () => {
  let cluster: Cluster;
  let browser: Browser;
  const asRoot = (steps: (page: Page) => Promise<unknown>) => visit(browser, cluster.url(), cluster.root, steps);

  before(async () => {
    cluster = await Cluster.start({ open: true });
    browser = await launch();
    await createSample(cluster);
  });
  after(() => Promise.all([browser?.close(), cluster?.stop()]));

  test("warns about an open cluster, and asks for a token once it is secured", () =>
    visit(browser, cluster.url(), "", async (page) => {
      await sees(page, "grants full access without a token");
      await cluster.requireTokens();
      await fill(page, { token: "wrong" });
      await page.keyboard.press("Enter");
      await sees(page.getByRole("dialog"), /TOKEN_/);
      await signIn(page, `\uFEFF${cluster.root} `);
      assert.equal(await page.evaluate("localStorage.length + document.cookie"), "0");
      await button(page, "Sign out").click();
      await button(page, "Sign in").waitFor();
      assert.equal(await page.evaluate("sessionStorage.length"), 0);
    }));

  test("loads its first screen within the size budget", { skip: sources && "sources are not compressed" }, (t) =>
    asRoot(async (page) => {
      await open(page, "overview");
      const entries = await page.evaluate(() => performance.getEntries().map((entry) => entry.toJSON()));
      const files = entries.filter(({ name }) => name.includes("/console/"));
      const total = files.reduce((sum, { encodedBodySize }) => sum + encodedBodySize, 0);
      t.diagnostic(`${total} bytes in ${files.length} files`);
      assert.ok(total > 0 && total <= FIRST_SCREEN_BYTES_MAX, `${total} bytes`);
    }),
  );

  test("has a CSP whose violation fails a test", () =>
    assert.rejects(
      asRoot((page) =>
        page.evaluate(`new Promise((done) => {
        addEventListener("securitypolicyviolation", () => done());
        document.body.setAttribute("style", "color: red");
      })`),
      ),
      /CSP violation/,
    ));

  for (const [index, role] of ["read", "write", "publish", "admin", "backup", "operator", "cluster admin"].entries()) {
    test(`shows every screen to the ${role} role, and explains disabled actions`, async () => {
      const token =
        role === "cluster admin" ? cluster.root : await cluster.token(role, role === "operator" ? "" : "acme");
      await visit(browser, cluster.url((index % 3) + 1), token, async (page) => {
        const denied: string[] = [];
        page.on("response", (response) => response.status() === 403 && denied.push(response.url()));
        for (const screen of SCREENS) {
          await open(page, screen);
          await showsNoError(page);
          for (const [, label, roles] of GUARDED.filter(([guarded]) => guarded === screen)) {
            const control = button(page, label).or(page.getByText("Requires one of these roles")).first();
            const explanation = (await control.getAttribute("title")) ?? (await control.innerText());
            const allowed = role === "cluster admin" || roles.includes(role);
            assert.equal(explanation.startsWith("Requires one of these roles: "), !allowed, label);
            assert.equal(
              await page.getByRole("button", { name: label, exact: true, disabled: false }).count(),
              Number(allowed),
              label,
            );
          }
        }
        assert.deepEqual(denied, []);
      });
    });
  }

  test("takes a group through its life, behind a proxy with a path prefix", async (t) => {
    const proxy = await startProxy(cluster.url(2));
    t.after(proxy.stop);
    await visit(browser, proxy.url, await cluster.token("publish"), async (page) => {
      await page.goto(`${proxy.url}/console`);
      await open(page, "plugins");
      await assert.rejects(act(page, "Upload plugin", { reference: "acme/visits@1", file: "package.json" }), /PLUGIN_/);
      await button(page, "Cancel").click();
      for (const version of [1, 2])
        await act(page, "Upload plugin", { reference: `acme/visits@${version}`, file: component("counter") });
      await cluster.upload("acme/visits@bad", "faulty");
      await open(page, "groups");
      await button(page, "Create group").click();
      await fill(page, { name: "acme/visits", sharding: "hashed" });
      await sees(page, "quorate group create acme/visits --hashed 4");
      await fill(page, { sharding: "" });
      await button(page, "Cancel").click();
      await act(page, "Create group", { name: "acme/visits", plugin: "acme/visits@1" });
      await page.getByRole("link", { name: "Playground" }).click();
      assert.equal(await play(page, { body: "add 3" }), "3");
      assert.equal(await play(page, { encoding: "hex", body: "61 64 64 20 34" }), "7");

      await open(page, "groups/acme/visits/versions");
      for (const [action, plugin, result] of [
        ["Upgrade", "acme/visits@bad", "Verification failed"],
        ["Verify", "acme/visits@2", "All replayed outcomes match"],
      ]) {
        await act(page, action, { plugin });
        await sees(page, result);
        await button(page, "Close").click();
      }
      await act(page, "Upgrade", { plugin: "acme/visits@2" });
      await sees(row(page, "@1 → acme/visits@2"), "Succeeded");
      await act(page, "Roll back");
      await sees(row(page, "@2 → acme/visits@1"), "Succeeded");

      await act(page, "Fork");
      await page.getByRole("link", { name: "acme/visits-copy" }).click();
      await sees(page, "Copied from acme/visits");
      await button(page, "Delete").click();
      await fill(page, { confirm: "acme/visits" });
      assert.ok(await button(page.getByRole("dialog"), "Delete").isDisabled());
      await button(page, "Cancel").click();
      await act(page, "Delete", { confirm: "acme/visits-copy" });
      await page.getByRole("link", { name: "Deleted" }).click();
      await act(row(page, "acme/visits-copy~"), "Undelete");
      assert.equal(await eventually(() => cluster.query("acme/visits-copy", "get")), "7");
    });
  });

  test("shows zones, backups, consumer lag and live rates, and transfers leadership", () =>
    asRoot(async (page) => {
      await open(page, "nodes");
      await sees(region(page, "Zone c"), cluster.address(3));
      await sees(region(page, "Cluster upgrade"), /^Finalized$/);
      await open(page, "backups");
      await sees(row(page, "Cluster"), "Up to date");
      await open(page, "consumers");
      await sees(row(page, "billing"), /^3$/);
      for (const screen of ["overview", "groups/acme/orders"]) {
        await open(page, screen);
        await eventually(async () => {
          await order(cluster, "sign");
          assert.match(await region(page, "Requests per second").innerText(), /Commands [\d.]*[1-9]/);
          assert.match(await region(page, "Command latency").innerText(), /p99 [\d.]+ m?s/);
        });
      }
      const follower = await row(page, "follower").first().getByRole("link").innerText();
      await act(page, "Transfer leadership", { node: follower });
      await sees(row(page, follower), "leader");
    }));

  test("splits, merges and upgrades ranges, and routes by key", () =>
    asRoot(async (page) => {
      await open(page, "groups/acme/carts/playground");
      await play(page, { key: "x&y+z", body: "put x&y+z pears" });
      await open(page, "groups/acme/carts");
      await act(row(page, "[p, ∞)"), "Split", { at: `t${MARKUP}` });
      await sees(row(page, "∞)"), MARKUP);
      assert.equal(await page.locator(".range-map a").count(), 4);
      await act(row(page, "[−∞, g)"), "Merge");
      await row(page, "[−∞, p)").waitFor();
      await open(page, "groups/acme/carts/playground");
      assert.match(await play(page, { call: "raw-query", key: "x&y+z", body: "get x&y+z" }), /pears/);
      await cluster.upload("acme/kv@2", "kv");
      await open(page, "groups/acme/carts/versions");
      await act(page, "Upgrade", { plugin: "acme/kv@2" });
      await sees(row(page, "@1 → acme/kv@2"), "Succeeded");
    }));

  test("calls typed methods from generated forms", () =>
    asRoot(async (page) => {
      await open(page, "groups/acme/orders/playground");
      const fields = {
        "args.text": MARKUP,
        "args.uint64": "18446744073709551615",
        "args.color": "red",
        "args.list": '["1"]',
      };
      const { text, uint64, color, list } = JSON.parse(await play(page, { call: "echo", ...fields }));
      assert.deepEqual([text, uint64, color, JSON.stringify(list)], Object.values(fields));
      assert.match(await play(page, { call: "add", "args.name": "debt", "args.amount": "-1" }), /NEGATIVE/);
      await sees(page, "Negative to subtract.");
    }));

  test("shows plugin output as text, resumes events, and unfreezes a group", async () => {
    const name = "acme/faulty";
    const topic = "<img/id=injected>";
    await cluster.upload("acme/faulty@1", "faulty");
    await cluster.call("Groups/Create", {
      name,
      plugin: "acme/faulty@1",
      freezeAfterTraps: 1,
      limits: { eventRetentionMs: "3600000" },
    });
    await asRoot(async (page) => {
      await open(page, `groups/${name}/events`);
      await sees(page, /^Live$/);
      await cluster.submit(name, `emit ${topic} ${MARKUP}`);
      await sees(row(page, topic), MARKUP);
      await button(page, "Pause stream").click();
      await cluster.submit(name, "emit later while-paused");
      await button(page, "Resume stream").click();
      await sees(page, "while-paused");
      assert.equal(await row(page, topic).count(), 1);

      // No SDK accepts such names, so the description is replaced in transit.
      const properties = { [MARKUP]: { description: MARKUP, enum: [MARKUP] }, b: { type: "string", format: MARKUP } };
      const json = { format: 1, commands: { [MARKUP]: { description: MARKUP, args: { properties } } } };
      await page.route("**/queries", (route) => route.fulfill({ json, headers: { "quorate-outcome": "reply" } }));
      await open(page, `groups/${name}/playground`);
      await page.getByLabel(MARKUP).waitFor();
      assert.equal(await play(page, { call: "raw-command", body: `reject ${MARKUP}` }), MARKUP);
      await play(page, { body: `panic ${MARKUP}` });
      await open(page, `groups/${name}/logs`);
      await sees(page, MARKUP);
      await sees(page, /^trap$/);

      await open(page, "overview");
      await region(page, "Problems").getByRole("link", { name: "Unfreeze" }).click();
      await act(page, "Unfreeze");
      assert.equal(await cluster.submit(name, "set a"), "ok");
      await open(page, `groups/acme/${encodeURIComponent(MARKUP)}`);
      await sees(page.locator("h1"), MARKUP);
    });
  });

  test("manages tenants by keyboard, and quotas and tokens", () =>
    asRoot(async (page) => {
      await open(page, "tenants");
      for (const key of ["Tab", "Enter", ..."beta", "Enter"]) await page.keyboard.press(key);
      await row(page, "beta").waitFor();
      assert.equal(await page.locator(":focus").innerText(), "Create tenant");
      await cluster.call("Access/ChangeTenant", { name: "beta", quotas: { weight: 7 } });
      await open(page, "tenants/beta");
      await act(page, "Set quotas", { groups: "20" });
      assert.deepEqual((await cluster.call("Access/ListTenants", { name: "beta" })).tenants![0].quotas, {
        groupsMax: "20",
        weight: 7,
      });

      await open(page, "tokens");
      await act(page, "Create token", { name: MARKUP, tenant: "beta", role: "admin" });
      const token = await page.getByLabel("Token", { exact: true }).inputValue();
      await button(page, "Close").click();
      await visit(browser, cluster.url(3), token, async (other) => {
        await sees(other, "No groups here");
        await open(other, "groups");
        await button(other, "Create group").click();
        await fill(other, { name: "beta/draft" });
        await act(row(page, MARKUP), "Revoke", { confirm: MARKUP });
        await signIn(other, cluster.root);
        assert.equal(await other.locator("[name=name]").inputValue(), "beta/draft");
      });
      await open(page, "audit?search=injected");
      await sees(page.locator("tbody"), "<img id=injected");
    }));

  test("pages and searches lists, and switches the language", () =>
    asRoot(async (page) => {
      await Promise.all(
        Array.from({ length: 51 }, (_, index) => cluster.call("Access/CreateTenant", { name: `team-${index + 10}` })),
      );
      await open(page, "tenants?search=team");
      await sees(page, "51 in total");
      await button(page, "Next").click();
      await row(page, "team-60").waitFor();
      await page.getByRole("searchbox").fill("team-1");
      await row(page, "team-10").waitFor();
      await button(page, "中文").click();
      await sees(page, "共 10 项");
    }));

  test("says whether a deletion can be undone", async () => {
    const publisher = await cluster.token("publish");
    const remove = async (token: string, before: string | RegExp, after: string) => {
      await cluster.call("Groups/Create", { name: "acme/doomed", plugin: "acme/kv@1" });
      await visit(browser, cluster.url(), token, async (page) => {
        await open(page, "groups/acme/doomed");
        // The confirmation must not disappear before a slow machine has read it.
        await page.evaluate(`new MutationObserver(() => {
          window.confirmation ??= document.querySelector(".toast")?.textContent;
        }).observe(document, { childList: true, subtree: true })`);
        await button(page, "Delete").click();
        await sees(page.getByRole("dialog"), before);
        await button(page, "Cancel").click();
        await act(page, "Delete", { confirm: "acme/doomed" });
        assert.ok(String(await page.waitForFunction("window.confirmation")).includes(after));
      });
    };
    await cluster.call("Groups/DeleteRetention", { retentionMs: "0" });
    await remove(publisher, "The deletion is permanent", "Deleted acme/doomed permanently.");
    await cluster.call("Groups/DeleteRetention", { retentionMs: "86400000" });
    await remove(publisher, /undeleted until about \d{4}-/, "It can be undeleted until");
  });

  test("calls a verification incomplete if it stops early, and does not upgrade", () =>
    asRoot(async (page) => {
      const json = { commands: "7", stopped: "the time limit was reached" };
      await page.route("**/*Groups/VerifyUpgrade", (route) => route.fulfill({ json }));
      for (const [group, action, commands] of [
        ["orders", "Upgrade", 7],
        ["carts", "Verify", 21],
      ] as const) {
        await open(page, `groups/acme/${group}/versions`);
        await act(page, action, { plugin: "acme/other@1" });
        const text = await page.locator("dialog .notice").first().innerText();
        assert.match(text, new RegExp(`^Verification incomplete.*replayed: ${commands}\\..*time limit`, "s"));
        await button(page, "Close").click();
      }
    }));

  test("lists the breaking changes of a typed plugin, and does not upgrade", () =>
    asRoot(async (page) => {
      await open(page, "groups/acme/orders/versions");
      await act(page, "Verify", { plugin: "acme/orders@1" });
      await sees(page.getByRole("dialog"), "Breaking changes: 0.");
      await button(page, "Close").click();
      await act(page, "Upgrade", { plugin: "acme/kv@1" });
      await sees(page.getByRole("dialog"), "Verification failed");
      await sees(row(page.getByRole("dialog"), "plugin"), "is no longer typed");
    }));

  test("does not upgrade a typed plugin whose leader compares no descriptions", () =>
    asRoot(async (page) => {
      await page.route("**/*Groups/VerifyUpgrade", (route) => route.fulfill({ json: { commands: "7" } }));
      await open(page, "groups/acme/orders/versions");
      await act(page, "Upgrade", { plugin: "acme/other@1" });
      await sees(page.getByRole("dialog"), "Not checked for breaking changes");
    }));

  test("offers a rollback only with a target, and names it", () =>
    asRoot(async (page) => {
      await cluster.upload("acme/kv@3", "kv");
      await cluster.call("Groups/Create", { name: "acme/rolled", plugin: "acme/kv@1" });
      await open(page, "groups/acme/rolled/versions");
      await disabledFor(page, "Roll back", "no earlier version");
      await cluster.call("Groups/Upgrade", { name: "acme/rolled", plugin: "acme/kv@3" });
      await button(page, "Roll back").click();
      await sees(page.getByRole("dialog"), "returns to acme/kv@1,");
    }));

  test("indents a JSON response, and clears it when the method changes", () =>
    asRoot(async (page) => {
      await open(page, "groups/acme/orders/playground");
      const reply = await play(page, { call: "echo", "args.text": "a" });
      await fill(page, { call: "add" });
      await page.locator('[name="args.amount"]').waitFor();
      assert.deepEqual(
        [reply, await region(page, "Response").locator("pre").count()],
        [JSON.stringify(JSON.parse(reply), null, 2), 0],
      );
    }));

  test("plots the traps of a group", () =>
    asRoot(async (page) => {
      await open(page, "groups/acme/orders");
      await eventually(async () => {
        await order(cluster, "crash");
        assert.match(await region(page, "Failures per second").innerText(), /Traps [\d.]*[1-9]/);
      });
    }));

  test("keeps a list's filters across its tabs and items", () =>
    asRoot(async (page) => {
      await open(page, "groups?search=ord&show=troubled");
      await page.getByRole("link", { name: "All", exact: true }).click();
      await page.getByRole("link", { name: "acme/orders" }).click();
      assert.equal(await page.locator("a.parent").getAttribute("href"), "#/groups?search=ord");
    }));

  test("words the remedies of errors for the console", () =>
    asRoot(async (page) => {
      await open(page, "groups/acme/missing");
      assert.match(await page.getByRole("alert").innerText(), /Check the name on the Groups page/);
      await open(page, "groups");
      await assert.rejects(act(page, "Create group", { name: "acme/new", plugin: "acme/missing@1" }));
      await page.getByRole("alert").getByRole("link", { name: "Upload plugin" }).click();
      await button(page, "Upload plugin").waitFor();
    }));

  test("disables the removal of what is in use", () =>
    asRoot(async (page) => {
      await open(page, "plugins");
      await disabledFor(row(page, "acme/orders@1"), "Remove", "A group runs");
      await open(page, "tenants/acme");
      await disabledFor(page, "Delete", "groups first");
    }));

  test("says that a resumed group stays paused with its tenant", async (t) => {
    await cluster.call("Access/ChangeTenant", { name: "acme", paused: true });
    t.after(() => cluster.call("Access/ChangeTenant", { name: "acme", paused: false }));
    await asRoot(async (page) => {
      await open(page, "groups/acme/orders");
      await act(page, "Resume");
      await sees(page.getByRole("dialog"), "stays paused");
    });
  });

  test("disables what needs finalization, and explains it once", () =>
    asRoot(async (page) => {
      // A cluster that was upgraded from 0.2 stays at level 8, without a driver, until it is finalized.
      await page.route("**/*Monitor/Permissions", async (route) =>
        route.fulfill({ json: { ...(await cluster.call("Monitor/Permissions", {})), level: 8 } }),
      );
      await page.route("**/*Nodes/List", async (route) =>
        route.fulfill({ json: { ...(await cluster.call("Nodes/List", {})), placement: undefined } }),
      );
      await page.reload();
      for (const [screen, label] of [
        ["groups/acme/orders/settings", "Fork"],
        ["groups/acme/orders/settings", "Change limit"],
        ["groups/acme/orders/settings", "Enable sharding"],
        ["nodes/2", "Drain"],
        ["nodes/2", "Set label"],
      ]) {
        await open(page, screen);
        await disabledFor(page, label, "finalized");
      }
      await open(page, "placement");
      assert.equal(await page.getByText("needs a finalized cluster upgrade").count(), 1);
      await showsNoError(page);
    }));

  test("shows a lost node's last contact, and why it cannot be drained or removed", async () => {
    await cluster.kill(3);
    await asRoot(async (page) => {
      await open(page, "nodes/3");
      await sees(page.locator(".facts"), /^\d+ \w+ ago$/);
      await disabledFor(page, "Remove", "still has replicas");
      await button(page, "Drain").click();
      await sees(page.getByRole("dialog"), "Replicas that cannot move");
    });
  });

  test("describes plugins and lists consumers without a quorum, and disables changes", async () => {
    await cluster.kill(2);
    await cluster.kill(3);
    await asRoot(async (page) => {
      await open(page, "groups/acme/orders/playground");
      assert.equal(await page.locator("option[value=echo]").count(), 1);
      await disabledFor(page, "Delete", "needs a quorum");
      await open(page, "groups/acme/orders/events");
      await row(page, "billing").waitFor();
      await sees(region(page, "Consumers"), "may be stale");
    });
  });

  test("loads without a quorum, and says what it cannot know", async () => {
    await cluster.kill(2);
    await cluster.kill(3);
    await asRoot(async (page) => {
      await sees(page, "Node 1 cannot reach a quorum");
      await sees(region(page, "Problems"), /no data from Node 2 .*Node 3/);
      await open(page, "nodes");
      await sees(region(page, "Zone b"), "Unreachable");
      await open(page, "groups/acme/orders");
      await sees(row(page, "Node 3"), "Unknown");
      await cluster.kill(1);
      await sees(page, "Showing data from");
    });
  });
});
