// Runs the console's sources against canned responses, for states that are slow to reach in a real cluster.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { bundle } from "../scripts/bundle";
import type { Problem } from "../src/api/types";
import { act, button, launch, MARKUP, noBrowser, open, row, sees, showsNoError, TYPES, visit } from "./support/browser";
import { HOST } from "./support/cluster";

const MONITORING = "../host/node/src/monitoring";
const NOW_MS = 1_800_000_000_000;

/** Responses by method, and plugin replies by the name of the query. Any other method returns an empty message. */
type Responses = Record<string, (request: Record<string, string>) => unknown>;

/** Closes the connection in the middle of the body. */
const cutShort = () => {};

/** The kinds of problems in the server's sources. */
function problemKinds(): string[] {
  const read = (file: string) => readFileSync(`${MONITORING}/${file}`, "utf8");
  const sources = readdirSync(MONITORING).filter((file) => file.endsWith(".rs"));
  const troubles = /fn kind\(self\).*?\n {4}\}/s.exec(read("health.rs"))![0].matchAll(/"(\w+)"/g);
  const others = sources.flatMap((file) => [...read(file).matchAll(/Problem::new\(\s*"(\w+)"/g)]);
  return [...new Set([...troubles, ...others].map((match) => match[1]))];
}

describe("the console, with a mocked server", { skip: noBrowser }, () => {
  let browser: Browser;
  let files: Map<string, Uint8Array>;
  before(async () => ([browser, files] = await Promise.all([launch(), bundle()])));
  after(() => browser?.close());

  async function withResponses(given: Responses, steps: (page: Page) => Promise<unknown>) {
    const methods = ["Commands/Query", "Monitor/Groups", "Tables/Scan", ...Object.keys(given)].map((name) => ({
      method: `quorate.v1.${name}`,
      allowed: true,
    }));
    const permissions = { methods, security: "SECURITY_STEP_REQUIRED", coverage: { timeMs: String(NOW_MS) } };
    const responses: Responses = { "Monitor/Permissions": () => permissions, ...given };
    const server = createServer(async (request, response) => {
      const path = request.url!;
      if (request.method === "GET") {
        const name = path.split("/").at(-1) || "index.html";
        return response.setHeader("content-type", TYPES[name.split(".").at(-1)!] ?? "text/plain").end(files.get(name));
      }
      const body = JSON.parse(Buffer.concat(await request.toArray()).toString());
      const query = typeof body === "string" ? body : Object.keys(body)[0];
      const respond = responses[path.endsWith("/queries") ? query : path.replace("/quorate.v1.", "")];
      if (respond === cutShort) return response.writeHead(200).write("{", () => response.socket?.end());
      response.setHeader("quorate-outcome", respond ? "reply" : "rejection");
      const unknown = path.endsWith("/queries") ? "unknown variant" : "{}";
      return response.end(respond ? JSON.stringify(respond(body)) : unknown);
    }).listen(0, HOST);
    await once(server, "listening");
    try {
      await visit(browser, `http://${HOST}:${(server.address() as AddressInfo).port}`, "", steps);
    } finally {
      server.close().closeAllConnections();
    }
  }

  test("shows every kind of problem on the overview, with its text and remedy", () => {
    const kinds = problemKinds();
    assert.ok(kinds.includes("no_leader") && kinds.includes("upgrade_unfinalized"), kinds.join());
    const subjects = [{ node: "2" }, { group: "acme/orders", tenant: "acme" }, { tenant: "acme" }, {}];
    const problems = [...kinds, "of_a_later_release"].map((kind, index): Problem => ({
      kind,
      critical: index % 3 === 0,
      text: `The text of ${kind}.`,
      remedy: `Run \`repair ${kind}\`.`,
      ...subjects[index % subjects.length],
    }));
    const list = ({ pageSize, pageToken = "0" }: Record<string, string>) => {
      const end = Number(pageToken) + Number(pageSize);
      const nextPageToken = end < problems.length ? String(end) : undefined;
      return { problems: problems.slice(Number(pageToken), end), total: problems.length, nextPageToken };
    };
    return withResponses({ "Monitor/Problems": list }, async (page) => {
      const region = page.getByRole("region", { name: "Problems", exact: true });
      for (let seen = 0; seen < problems.length;) {
        if (seen) await button(region, "Next").click();
        await sees(region, problems[seen].text!);
        for (const notice of await region.locator(".notice").all()) {
          const { text, remedy, critical } = problems[seen++];
          assert.equal(await notice.locator("strong").innerText(), text);
          assert.equal(await notice.locator("p").innerText(), remedy!.replaceAll("`", ""));
          assert.equal(await notice.getAttribute("role"), critical ? "alert" : null, text);
        }
      }
    });
  });

  test("joins short pages of data, and shows unbuilt indexes, violations and undecoded rows", () => {
    const list = ({ pageToken }: Record<string, string>) => {
      const index = { name: "byCode", fields: ["code"], violations: "2", building: !!pageToken };
      return { tables: [{ name: "orders", indexes: [index] }], nextPageToken: pageToken ? undefined : "second" };
    };
    const scan = ({ pageToken, violations }: Record<string, string>) => {
      if (violations) return { rows: [{ key: "7", value: "18446744073709551617" }], indexBuilding: true };
      const rows = [{ key: "1", value: JSON.stringify(MARKUP), error: "the row is not valid JSON" }];
      return pageToken ? { rows } : { nextPageToken: "second" };
    };
    return withResponses({ "Tables/List": list, "Tables/Scan": scan }, async (page) => {
      await open(page, "groups/acme/shop/data");
      await sees(row(page, "<img id=injected"), "Not decoded");
      await sees(row(page, "byCode"), /^Building$/);
      await page.getByRole("link", { name: "4", exact: true }).click();
      await sees(page, /^18446744073709551617$/);
      await sees(page, "The index is still being built");
    });
  });

  test("says what a split waits for, and omits unknown progress", () => {
    const group = { name: "acme/shop", plugin: "acme/kv@1", sharding: { ranges: 1 } };
    const reshardings = [{ source: "acme/shop:1", target: "acme/shop:2", waitsFor: "a leader" }];
    const responses = { "Groups/Describe": () => ({ group }), "Groups/Ranges": () => ({ reshardings }) };
    return withResponses(responses, async (page) => {
      await open(page, "groups/acme/shop");
      await sees(page, "Waiting for: a leader");
      assert.equal(await page.getByText("B moved").count(), 0);
    });
  });

  test("warns of pending calls and messages before a rollback", async () => {
    const group = { name: "acme/shop", plugin: "acme/shop@2" };
    const upgrades = [{ number: "1", from: "acme/shop@1", to: group.plugin, outcome: {} }];
    const cases: Responses[] = [
      { "Groups/Outbox": () => ({ backlogs: [{ messages: "1" }] }) },
      { "Tables/Scan": () => ({ rows: [{}] }) },
    ];
    for (const pending of cases) {
      const responses = { "Groups/Describe": () => ({ group, upgrades }), "Groups/Rollback": () => ({}), ...pending };
      await withResponses(responses, async (page) => {
        await open(page, "groups/acme/shop/versions");
        await button(page, "Roll back").click();
        await sees(page, "Scheduled calls or callbacks may be pending.");
      });
    }
  });

  test("says that backups are recorded only after finalization", () =>
    withResponses({ "Monitor/Backups": () => ({}) }, async (page) => {
      await open(page, "backups");
      await sees(page, "Backups are recorded only after");
    }));

  test("explains a typed plugin without tables", () =>
    withResponses({ "Tables/List": () => ({}) }, async (page) => {
      await open(page, "groups/acme/shop/data");
      await sees(page, "The plugin declares no tables.");
    }));

  test("shows an outbox with its obstacles and missing ranges, and holds, releases and drops messages", () => {
    const obstacle = { text: "the receiver is paused", remedy: "Run `quorate group resume acme/stock`." };
    const backlogs = [{ destination: "stock", messages: "1200", bytes: "1536", ageMs: "120000", obstacle }];
    const outbox = { ranges: 2, heldRanges: 1, backlogs, missing: [{ name: "acme/shop:9" }] };
    const drops: unknown[] = [];
    const change = (fields: Partial<typeof outbox>) => {
      Object.assign(outbox, fields);
      return {};
    };
    const responses: Responses = {
      "Groups/Outbox": () => outbox,
      "Groups/HoldOutbox": () => change({ heldRanges: 2 }),
      "Groups/ReleaseOutbox": () => change({ heldRanges: 0 }),
      "Groups/DropMessages": (request) => {
        drops.push(request);
        return change({ backlogs: [], missing: [] });
      },
    };
    return withResponses(responses, async (page) => {
      await open(page, "groups/acme/shop/outbox");
      for (const text of ["1,200", "1.5 KiB", obstacle.text]) await sees(row(page, "stock"), text);
      await sees(page, "The counts omit acme/shop:9");
      await sees(page, "held in 1 of 2 ranges");
      await act(page, "Hold");
      await sees(page, "The outbox is held.");
      await act(page, "Release");
      await button(page, "Hold").waitFor();
      await act(page, "Drop", { confirm: "stock" });
      await sees(page, "No pending messages");
      assert.deepEqual(drops, [{ name: "acme/shop", destination: "stock", acceptLoss: true }]);
    });
  });

  /** A service with one instance at each of the gateways `live` and `lost`. */
  const registry: Responses = {
    "Monitor/Groups": () => ({ groups: ["config", "naming"].map((name) => ({ group: { name: `acme/${name}` } })) }),
    namespaces: () => [],
    search: () => ({ services: [] }),
    listeners: () => ({ counts: { total: 0 }, clients: [] }),
    inspect: () => ({
      instances: ["live", "lost"].map((gateway, index) => ({
        instance: { ip: `192.0.2.${index + 1}`, port: 80 },
        publisher: { connection: { gateway, connection: 1 } },
        overrides: {},
      })),
    }),
  };

  test("lists the gateways, and labels the instances of silent ones", () => {
    const leases = {
      reported_ms: NOW_MS,
      gateways: [
        { id: "live", silent_ms: 0 },
        { id: "lost", silent_ms: 20_000 },
      ],
    };
    return withResponses({ ...registry, gateways: () => leases }, async (page) => {
      await open(page, "nacos/services");
      await sees(row(page, "live"), /^Reporting$/);
      await sees(row(page, "lost"), /^Not reporting$/);
      await open(page, "nacos/services/DEFAULT_GROUP/web");
      await sees(row(page, "192.0.2.2"), "Not checked");
      await sees(row(page, "192.0.2.1"), /^Healthy$/);
      assert.equal(await page.getByText("No gateway has reported").count(), 0);
      leases.reported_ms -= 90_000;
      await sees(page, "No gateway has reported since");
      await sees(row(page, "192.0.2.1"), "Not checked");
    });
  });

  test("explains a response that ends early", () =>
    withResponses({ "Monitor/Groups": cutShort }, async (page) => {
      await open(page, "groups");
      await sees(page.getByRole("alert"), "The node did not respond.");
    }));

  test("advises an upgrade if the naming plugin cannot list gateways", () =>
    withResponses(registry, async (page) => {
      await open(page, "nacos/services");
      await sees(page, "To list the gateways");
      await showsNoError(page);
    }));
});
