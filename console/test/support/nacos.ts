import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import type { Page } from "playwright-core";
import { BINARY, type Cluster, eventually, HOST } from "./cluster";

type Fields = Record<string, string>;

/** Starts a real gateway for the tenant `acme`. It has two groups of each kind, and runs no health checks. */
export async function startGateway(cluster: Cluster) {
  const token = await cluster.token("publish", "acme", "gateway");
  const address = `${HOST}:8848`;
  const words = [
    "--stop-with-input",
    "--log=error",
    "--server",
    cluster.address(),
    "--listen",
    address,
    "--tenant",
    "acme",
    "--groups",
    "2",
  ];
  const child = spawn(`${BINARY}-nacos`, words, {
    stdio: ["pipe", "ignore", "inherit"],
    env: { QUORATE_TOKEN: token },
  });

  /** Calls Nacos' HTTP API v1, and returns the body of a successful response. */
  async function call(method: string, path: string, fields: Fields = {}, headers: Fields = {}) {
    const form = new URLSearchParams(fields);
    const [query, body] = method === "POST" ? ["", form] : [`?${form}`];
    const response = await fetch(`http://${address}/nacos/v1/${path}${query}`, {
      method,
      body,
      headers: { accessToken: token, ...headers },
    });
    const text = await response.text();
    assert.equal(response.status, 200, text);
    return text;
  }
  const stop = async () => !child.killed && child.kill("SIGKILL") && once(child, "exit");
  await eventually(() => call("GET", "console/health/readiness")).catch(async (error) => {
    await stop();
    throw error;
  });
  return {
    call,
    stop,
    publish: (dataId: string, content: string, fields: Fields = {}) =>
      call("POST", "cs/configs", { dataId, content, ...fields }),
    read: (dataId: string, headers: Fields = {}) => call("GET", "cs/configs", { dataId }, headers),
    describe: async (dataId: string, tenant = "") =>
      JSON.parse(await call("GET", "cs/configs", { dataId, tenant, show: "all" })),
    register: (serviceName: string, ip: string, fields: Fields = {}) =>
      call("POST", "ns/instance", { serviceName, ip, port: "8080", ephemeral: "false", ...fields }),
    /** Starts a long poll for the client's current content. It ends with the next change, or with the gateway. */
    async listen(dataId: string, headers: Fields) {
      const md5 = createHash("md5")
        .update(await this.read(dataId, headers))
        .digest("hex");
      const fields = { "Listening-Configs": `${dataId}\x02DEFAULT_GROUP\x02${md5}\x01` };
      call("POST", "cs/configs/listener", fields, { "Long-Pulling-Timeout": "120000", ...headers }).catch(() => {});
    },
  };
}

export type Gateway = Awaited<ReturnType<typeof startGateway>>;

export const configPath = (dataId: string, tab = "") =>
  `nacos/configurations/DEFAULT_GROUP/${dataId}/${tab}?tenant=acme`;
export const editor = (page: Page) => page.locator(".nacos-editor .cm-content");

/** Types at the end of the editor's content. */
export async function append(page: Page, text: string) {
  await editor(page).press("Control+End");
  await page.keyboard.insertText(text);
  await page.locator(".card > header .badge").waitFor();
}
