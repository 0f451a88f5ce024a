import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { strToU8, zipSync } from "fflate";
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
  visit,
} from "./support/browser";
import { Cluster, eventually } from "./support/cluster";
import { append, configPath, editor, type Gateway, startGateway } from "./support/nacos";

const dialog = (page: Page) => page.locator("dialog");

/** Opens an action's dialog, and waits for its preview. */
async function preview(page: Page, label: string, fields: Record<string, string>, expected: string) {
  await button(page, label).first().click();
  await fill(dialog(page), fields);
  await sees(dialog(page), expected);
}

/** Submits the open dialog. With `expected`, waits for that result or error and then dismisses the dialog. */
async function confirm(page: Page, expected?: string) {
  await dialog(page).locator("[type=submit]").click();
  if (expected) {
    await sees(dialog(page), expected);
    await page.keyboard.press("Escape");
  }
  await dialog(page).waitFor({ state: "detached" });
}

describe("Nacos screens", { skip }, () => {
  let cluster: Cluster, gateway: Gateway, browser: Browser, writer: string;
  const asWriter = (steps: (page: Page) => Promise<unknown>) => visit(browser, cluster.url(), writer, steps);

  before(async () => {
    cluster = await Cluster.start();
    gateway = await startGateway(cluster);
    browser = await launch();
    writer = await cluster.token("write", "acme", "editor");
  });
  after(async () => {
    await browser?.close();
    await gateway?.stop();
    await cluster?.stop();
  });

  test("a configuration is created, edited, deleted and restored, with markup as text", () =>
    asWriter(async (page) => {
      await open(page, "nacos/configurations/new");
      await fill(page, { dataId: "订单.json", app: MARKUP, tags: MARKUP, description: MARKUP });
      await append(page, MARKUP);
      await sees(page, "Possible syntax error");
      await act(page, "Publish");
      await sees(page, "MD5");
      await fill(page, { type: "html", app: "" });
      await append(page, "second");
      await act(page, "Publish");
      await button(page, "Discard draft").waitFor({ state: "detached" });
      assert.equal((await gateway.describe("订单.json")).appName, "");
      await act(page, "Delete", { confirm: "订单.json" });
      await assert.rejects(gateway.read("订单.json"), /not exist/);

      await open(page, "nacos/configurations?show=removed&content=second");
      await row(page, MARKUP).getByRole("link").click();
      await row(page, "editor").nth(2).getByRole("button").click();
      await sees(dialog(page).locator(".cm-content"), MARKUP);
      assert.equal(await page.locator("#injected").count(), 0, "no markup in the editor's shadow root");
      await confirm(page);
      const { content, type, appName } = await gateway.describe("订单.json");
      assert.deepEqual([content, type, appName], [MARKUP, "json", MARKUP]);
    }));

  test("concurrent changes are never overwritten", () =>
    asWriter(async (page) => {
      await gateway.publish("shared", "base");
      await open(page, configPath("shared"));
      await append(page, " mine");
      await preview(page, "Publish", {}, "mine");
      await gateway.publish("shared", "base", { desc: "theirs" });
      // Polling has found the change, which must not become the draft's base.
      await sees(page, "Edit conflict");
      await confirm(page, "Nothing was saved");
      assert.equal(await gateway.read("shared"), "base");
      await button(page, "Continue with my draft").click();
      await act(page, "Publish");
      const { content, desc } = await gateway.describe("shared");
      assert.deepEqual([content, desc], ["base mine", "theirs"]);

      await open(page, "nacos/configurations/new");
      await fill(page, { dataId: "shared" });
      await append(page, "new");
      await preview(page, "Publish", {}, "new");
      await confirm(page, "Nothing was saved");
      assert.equal(await gateway.read("shared"), "base mine");
    }));

  test("a draft survives a reload and a revoked token, and keeps its line ends", async () => {
    await gateway.publish("windows", "\uFEFFa=1\r\nb=2", { schema: "kept" });
    await gateway.publish("mixed", "a\r\nb\nc");
    await visit(browser, cluster.url(), await cluster.token("write", "acme", "revoked"), async (page) => {
      await open(page, configPath("windows"));
      await editor(page).press("Control+End");
      await editor(page).press("Enter");
      await append(page, "c=3");
      await page.reload();
      await preview(page, "Publish", {}, "c=3");
      const { tokens } = await cluster.call("Access/ListTokens", { tenant: "acme" });
      await cluster.call("Access/RevokeToken", { id: tokens!.find(({ name }) => name === "revoked")!.id });
      await signIn(page, writer);
      await confirm(page);
      await open(page, configPath("mixed"));
      await append(page, "d");
      await act(page, "Publish");
    });
    const { content, schema } = await gateway.describe("windows");
    assert.deepEqual([content, schema], ["\uFEFFa=1\r\nb=2\r\nc=3", "kept"]);
    assert.equal(await gateway.read("mixed"), "a\r\nb\ncd");
  });

  test("gray releases are started, observed, promoted and stopped", () =>
    asWriter(async (page) => {
      const beta = {
        "X-Real-IP": "192.0.2.2",
        "Client-AppName": MARKUP,
        "User-Agent": MARKUP,
        "Vipserver-Tag": MARKUP,
      };
      const received = () =>
        Promise.all([{}, beta, { "Vipserver-Tag": "blue" }].map((client) => gateway.read("gray", client)));
      const start = async (fields: Record<string, string>, text: string) => {
        await open(page, configPath("gray", "gray/new"));
        await fill(page, fields);
        await append(page, text);
        await act(page, "Publish");
      };
      await gateway.publish("gray", "v");
      await start({ ips: "192.0.2.1, 192.0.2.2," }, "-beta");
      await gateway.listen("gray", beta);
      await start({ kind: "tag", tag: "blue" }, "-blue");
      assert.deepEqual(await received(), ["v", "v-beta", "v-blue"]);
      await open(page, configPath("gray", "listeners"));
      await sees(row(page, /192.0.2.2.*Up to date.*Beta/), MARKUP);

      await open(page, configPath("gray", "gray"));
      await preview(page, "Promote", {}, "-beta");
      await confirm(page);
      await act(row(page, "blue"), "Stop", { confirm: "blue" });
      await sees(page, "No gray releases");
      assert.deepEqual(await received(), ["v-beta", "v-beta", "v-beta"]);
      await sees(row(page, "Release promoted"), "192.0.2.1, 192.0.2.2");
      await row(page, /Release stopped.*blue.*editor/)
        .getByRole("radio")
        .check();
      await sees(editor(page), "v-blue");

      await open(page, configPath("gray"));
      await preview(page, "Delete", { confirm: "gray" }, "Clients lose this configuration");
      await gateway.publish("gray", "late", { tag: "blue" });
      await confirm(page, "Nothing was deleted");
      assert.deepEqual(await received(), ["v-beta", "v-beta", "late"]);
    }));

  test("export, import and copy preserve configurations", () =>
    asWriter(async (page) => {
      const content = "\uFEFFid: 9007199254740993\r\n名: 值\n";
      const stored = async (namespace: string) => {
        const { content, type, appName, desc, configTags } = await gateway.describe("a.b.yml", namespace);
        return [content, type, appName, desc, configTags];
      };
      await gateway.publish("a.b.yml", content, {
        tenant: "dev",
        type: "toml",
        appName: "shop",
        desc: MARKUP,
        config_tags: "x,y",
      });
      let file = "";
      for (const format of ["legacy", "current"]) {
        await open(page, "nacos/configurations?namespace=dev");
        const [download] = await Promise.all([page.waitForEvent("download"), act(page, "Export", { format })]);
        file = await download.path();
        await open(page, `nacos/configurations?namespace=${format}`);
        await preview(page, "Import", { file }, "New: 1");
        await confirm(page, "Published: 1");
      }
      assert.deepEqual(await stored("current"), [content, "toml", "shop", MARKUP, "x,y"]);
      assert.deepEqual(await stored("legacy"), [content, "yaml", "shop", "", ""]);

      await preview(page, "Copy", { namespace: "legacy" }, "Changed: 1");
      await confirm(page, "Skipped: 1");
      await preview(page, "Copy", { namespace: "legacy", overwrite: "on" }, "Changed: 1");
      await gateway.publish("a.b.yml", "after the preview", { tenant: "legacy" });
      await confirm(page, "Failed: 1");
      await preview(page, "Copy", { namespace: "legacy", overwrite: "on" }, "Changed: 1");
      await confirm(page, "Published: 1");
      assert.deepEqual(await stored("legacy"), await stored("dev"));

      await preview(page, "Import", { file }, "Identical: 1");
      const buffer = Buffer.from(zipSync({ [`G/${MARKUP}`]: strToU8("a") }));
      await page.setInputFiles("[name=file]", { name: "a.zip", mimeType: "application/zip", buffer });
      await sees(row(dialog(page), "Refused"), MARKUP);
    }));

  test("a content search covers configurations of the maximum size", () =>
    asWriter(async (page) => {
      for (const name of ["a", "b", "c"])
        await gateway.publish(name, `needle-${name}`.padStart(2 ** 20, "needle-"), { tenant: "large" });
      await open(page, "nacos/configurations?namespace=large&content=needle-c");
      assert.deepEqual(await page.locator("tbody a").allInnerTexts(), ["c"]);
    }));

  test("namespaces, services and instances are managed, with markup as text", () =>
    asWriter(async (page) => {
      // Service names and addresses cannot contain spaces.
      const name = '<img/id="injected">?#%';
      const hosts = async () =>
        JSON.parse(await gateway.call("GET", "ns/instance/list", { serviceName: name, namespaceId: "team" })).hosts;
      const metadata = JSON.stringify({ [MARKUP]: MARKUP });
      await open(page, "nacos/namespaces");
      await act(page, "Create namespace", { id: "team", name: MARKUP, description: MARKUP });
      await open(page, "nacos/services?namespace=team");
      await act(page, "Create service", { name, kind: "persistent", metadata });
      await gateway.register(name, name, { namespaceId: "team", metadata });
      await row(page, name).getByRole("link").click();
      await act(page, "Take offline");
      await act(page, "Edit", { weight: "2.5" });
      assert.deepEqual(await hosts(), []);
      await act(row(page, "2.5"), "Bring online");
      assert.equal((await hosts())[0].weight, 2.5);
      await act(page, "Edit", { reset: "on" });
      assert.equal((await hosts())[0].weight, 1);
      await act(page, "Edit service", { threshold: "0.25" });
      await sees(page.locator(".facts").filter({ hasText: "0.25" }), MARKUP);
      await act(page, "Deregister", { confirm: `${name}:8080` });
      await act(page, "Delete", { confirm: name });
      await open(page, "nacos/namespaces");
      await act(row(page, MARKUP), "Delete", { confirm: "team" });
      assert.doesNotMatch(await gateway.call("GET", "console/namespaces"), /team/);
    }));

  test("a listener is picked for a gray release, and each version has its own push trace", () =>
    asWriter(async (page) => {
      const client = { "X-Real-IP": "192.0.2.7", "Client-AppName": MARKUP };
      await gateway.publish("traced", "v");
      await gateway.listen("traced", client);
      await gateway.read("traced", { "X-Real-IP": "192.0.2.8" });
      await open(page, configPath("traced", "gray/new"));
      await fill(page, { ips: "192.0.2.1," });
      await page.getByLabel(`192.0.2.7 · ${MARKUP}`).check();
      assert.equal(await page.inputValue("[name=ips]"), "192.0.2.1,192.0.2.7");
      await append(page, "-beta");
      await act(page, "Publish");
      assert.equal(await gateway.read("traced", client), "v-beta");

      await open(page, configPath("traced", "history"));
      await row(page, "Published").getByRole("link").click();
      await row(page, "192.0.2.8").waitFor();
      await page.selectOption("[name=revision]", { index: 0 });
      await sees(page, "1 in total");
      await sees(row(page, "192.0.2.7"), MARKUP);
      assert.equal(await row(page, "192.0.2.8").count(), 0);
    }));

  test("a batch deletion spares what has changed or is in use", () =>
    asWriter(async (page) => {
      for (const name of ["a", "b", "c", "d"]) await gateway.publish(name, "old", { tenant: "batch" });
      await open(page, "nacos/configurations?namespace=batch");
      await sees(page, "Published in this namespace: 4");
      await page.getByLabel("Select this page").check();
      await page.getByLabel("Select DEFAULT_GROUP/d").uncheck();
      await preview(page, "Delete selected", { confirm: "batch" }, "Selected: 3.");
      await gateway.publish("a", "new", { tenant: "batch" });
      await confirm(page, "Deleted 2 of 3.");
      await sees(page, "Published in this namespace: 2");
      await eventually(async () => assert.deepEqual(await page.locator("tbody a").allInnerTexts(), ["a", "d"]));

      await gateway.register("used", "192.0.2.1", { namespaceId: "batch" });
      await gateway.call("POST", "ns/service", { serviceName: "empty", namespaceId: "batch" });
      await open(page, "nacos/services?namespace=batch");
      await page.getByLabel("Select this page").check();
      await preview(page, "Delete selected", { confirm: "batch" }, "Deregister its instances first");
      await confirm(page, "Deleted 1 of 2.");
      await sees(page, "Services: 1 · Instances: 1 · Healthy: 1");
    }));

  test("a namespace's limits are set, shown with its usage, and removed", () =>
    asWriter(async (page) => {
      const publish = (name: string) => gateway.publish(name, "a", { tenant: "small" });
      const register = (ip: string) => gateway.register("limited", ip, { namespaceId: "small" });
      await Promise.all([publish("one"), register("192.0.2.1"), register("192.0.2.2")]);
      await open(page, "nacos/namespaces");
      await act(row(page, "small"), "Set limits", { configs: "1", instances: "2", connections: "30" });
      await row(page, /small.*1 \/ 1.*2 \/ 2.*Connections: 30/).waitFor();
      await assert.rejects(publish("two"), /limit/);
      await assert.rejects(register("192.0.2.3"), /limit/);
      await act(row(page, "small"), "Set limits", { configs: "", instances: "", requests_per_second: "500" });
      await row(page, /Connections: 30.*Requests per second: 500/).waitFor();
      await Promise.all([publish("two"), register("192.0.2.3")]);
    }));

  test("a virtual cluster's health check and a service's selector are edited", () =>
    asWriter(async (page) => {
      const selector = "CONSUMER.label.zone=PROVIDER.label.zone";
      await gateway.register("checked", "192.0.2.1", { clusterName: "east" });
      await open(page, "nacos/services/DEFAULT_GROUP/checked");
      await preview(page, "Configure", { checker: "http", headers: "no colon" }, "Expected status");
      await confirm(page, "Check this line: no colon");
      await act(page, "Configure", {
        checker: "http",
        port: "81",
        path: "/up",
        status: "204",
        headers: "A:b:c\nD: e\n",
      });
      await row(page, /east.*HTTP GET \/up → 204.*81/).waitFor();
      await button(page, "Configure").click();
      assert.equal(await page.inputValue("[name=headers]"), "A: b:c\nD: e");
      await fill(page, { checker: "none" });
      await confirm(page);
      await sees(row(page, "192.0.2.1"), "Not checked");

      await preview(page, "Edit service", { selector: "zone=east" }, "Label selector");
      await confirm(page, "must have the form");
      await act(page, "Edit service", { selector });
      await sees(page.locator(".facts"), selector);
      await act(page, "Edit service", { selector: "" });
      await page.getByText(selector).waitFor({ state: "detached" });
    }));

  test("a token that is limited to namespaces is created, and the console stays within them", async () => {
    let token = "";
    await gateway.publish("template", "v", { tenant: "theirs" });
    await visit(browser, cluster.url(), cluster.root, async (page) => {
      await open(page, "tokens");
      await button(page, "Create token").click();
      await fill(dialog(page), { name: "squad", tenant: "acme", role: "namespaces", writable: "ours" });
      await dialog(page).locator("[type=submit]").click();
      token = await dialog(page).getByLabel("Token", { exact: true }).inputValue();
      await button(page, "Close").click();
      await act(row(page, "squad"), "Change role", { readable: "theirs" });
      await sees(row(page, "squad"), "ours:write, theirs:read");
    });
    await visit(browser, cluster.url(), "", async (page) => {
      const denied: string[] = [];
      page.on("response", (response) => {
        if (response.status() === 403 || response.headers()["quorate-outcome"] === "rejection")
          denied.push(`${response.url()} ${response.request().postData()}`);
      });
      await signIn(page, token);
      const picker = page.getByLabel("Namespace", { exact: true });
      assert.equal(await picker.inputValue(), "ours");
      await picker.selectOption("theirs");
      await disabledFor(page, "Create configuration", "cannot write");
      await preview(page, "Copy", { namespace: "ours" }, "New: 1");
      await confirm(page, "Published: 1");
      for (const tab of ["history", "gray", "listeners", "pushes", ""])
        await open(page, `${configPath("template", tab)}&namespace=theirs`);
      assert.equal(await editor(page).getAttribute("aria-readonly"), "true");
      await open(page, "nacos/services?namespace=public");
      await sees(page, "cannot read the namespace public");
      await open(page, "nacos/services");
      await act(page, "Create service", { name: "own" });
      await open(page, "nacos/services/DEFAULT_GROUP/own");
      await open(page, "nacos/namespaces");
      await disabledFor(row(page, "ours"), "Set limits", "cannot manage");
      assert.deepEqual(await page.locator("td[data-label=ID]").allInnerTexts(), ["ours", "theirs"]);
      assert.equal(await page.locator(".sidebar a").count(), 3);
      assert.deepEqual(denied, []);
    });
    assert.equal((await gateway.describe("template", "ours")).content, "v");
  });

  test("with version 2 of the plugins, only the later features are unavailable", () =>
    asWriter(async (page) => {
      // The plugins refuse an unknown request as version 2 refuses these.
      const later = /^{?"(version|limits|usage|pushes|gray-past)"|"selector"/;
      await page.route(/\/(queries|commands)$/, (route) =>
        route.continue(later.test(route.request().postData() ?? "") ? { postData: '"unknown"' } : {}),
      );
      for (const tab of ["gray", "pushes"]) {
        await open(page, configPath("earlier", tab));
        await sees(page.locator(".empty"), "earlier plugin version");
      }
      await open(page, "nacos/namespaces");
      await disabledFor(row(page, "public"), "Set limits", "upgrade");
      await showsNoError(page);
      await open(page, "nacos/services");
      await act(page, "Create service", { name: "earlier" });
      await row(page, "earlier").getByRole("link").click();
      await disabledFor(page, "Configure", "upgrade");
      await act(page, "Edit service", { threshold: "0.75" });
      await sees(page.locator(".facts"), "0.75");
    }));

  test("the read role can change nothing, and sees the reason", async () => {
    for (const fields of [{}, {}, { tag: "blue" }]) await gateway.publish("locked", "original", fields);
    await gateway.register("locked", "192.0.2.1");
    await visit(browser, cluster.url(), await cluster.token("read"), async (page) => {
      const lists = ["configurations", "namespaces", "services", "services/DEFAULT_GROUP/locked"].map(
        (path) => `nacos/${path}`,
      );
      for (const path of [...lists, ...["history", "gray", ""].map((tab) => configPath("locked", tab))]) {
        await open(page, path);
        const denied = '[aria-disabled=true][title*="write"]';
        assert.ok(await page.locator(`main button${denied}`).count(), path);
        assert.deepEqual(
          await page.locator(`main button:not(${denied})`).allInnerTexts(),
          path === lists[0] ? ["Export"] : [],
        );
      }
      assert.equal(await editor(page).getAttribute("aria-readonly"), "true");
    });
  });

  test("the editor searches and indents, and the keyboard can leave it", () =>
    asWriter(async (page) => {
      const lines = () => editor(page).locator(".cm-line").allTextContents();
      await gateway.publish("keys", "one\r\ntwo");
      await open(page, configPath("keys"));
      await editor(page).press("Tab");
      assert.deepEqual(await lines(), ["  one", "two"]);
      await page.keyboard.press("Control+f");
      await page.getByPlaceholder("Find").pressSequentially("two");
      await page.getByPlaceholder("Replace").pressSequentially("2");
      await button(page, "Replace all").click();
      await page.keyboard.press("Escape");
      for (const key of ["Tab", "Shift+Tab"]) {
        await editor(page).press("Control+a");
        await page.keyboard.press("Escape");
        await page.keyboard.press(key);
        assert.equal(await page.locator(".cm-content:focus").count(), 0, key);
      }
      await act(page, "Publish");
      assert.equal(await gateway.read("keys"), "  one\r\n2");
    }));

  test("the link back to a list keeps its filters", () =>
    asWriter(async (page) => {
      await gateway.publish("filtered", "a");
      await open(page, "nacos/configurations");
      await page.getByPlaceholder("Data ID").fill("filt");
      await page.getByRole("link", { name: "filtered" }).click();
      await page.locator("a.parent").click();
      assert.equal(await page.getByPlaceholder("Data ID").inputValue(), "filt");
    }));

  // The last two tests stop the gateway, and then the quorum.
  test("instances that nothing checks are labelled", () =>
    asWriter(async (page) => {
      await gateway.publish("outage", "last known");
      for (const host of ["192.0.2.1", "db.example"]) await gateway.register("orphan", host);
      await open(page, "nacos/services/DEFAULT_GROUP/orphan");
      await sees(row(page, "192.0.2.1"), /^Healthy$/);
      const named = await row(page, "db.example").innerText();
      await open(page, "nacos/services");
      const gateways = page.getByRole("region", { name: "Gateways", exact: true });
      await sees(gateways, /^Reporting$/);
      await gateway.stop();
      await sees(gateways, /^Not reporting$/);
      await open(page, "nacos/services/DEFAULT_GROUP/orphan");
      await sees(page, "No gateway has reported since");
      await sees(row(page, "192.0.2.1"), "Not checked");
      assert.match(named, /Not checked/);
    }));

  test("a plugin without the query for gateways still reveals that there is none", () =>
    asWriter(async (page) => {
      // The plugin refuses an unknown query as version 2 refuses this one.
      await page.route("**/queries", (route) =>
        route.continue(route.request().postData() === '"gateways"' ? { postData: '"unknown"' } : {}),
      );
      await open(page, "nacos/services");
      await sees(page, "To list the gateways");
      let nowMs = Date.now();
      await eventually(async () => {
        await page.clock.setSystemTime((nowMs += 20_000));
        assert.equal(await page.getByText("No gateway has reported").count(), 1);
      });
    }));

  test("a configuration is readable without a quorum, and marked as stale", () =>
    asWriter(async (page) => {
      await cluster.kill(2);
      await cluster.kill(3);
      await open(page, configPath("outage"));
      await sees(editor(page), "last known");
      await sees(page, "This data may be stale");
      await disabledFor(page, "Delete", "quorum");
      cluster.startNode(2);
      await page.getByText("This data may be stale").waitFor({ state: "detached" });
    }));
});
