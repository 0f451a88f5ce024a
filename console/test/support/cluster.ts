import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { Methods, TokenRole } from "../../src/api/types";

/** Bounds every wait. It is generous, so that no test depends on the machine's speed. */
export const TIMEOUT_MS = Number(process.env.QUORATE_PATIENCE_MS ?? 120_000);
export const BINARY = process.env.QUORATE_BINARY ?? "";
/** A loopback address that is unique to this process, so that fixed ports cannot collide. */
export const HOST = `127.${128 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`;

export const component = (name: string) => `${process.env.QUORATE_PLUGINS}/${name}.wasm`;

/** Repeats `attempt` until it does not throw. */
export async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await sleep(100)) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** Up to three real nodes, each in its own zone, with the tenant `acme`. A process can run one cluster at a time. */
export class Cluster {
  readonly directory = mkdtempSync(`${tmpdir()}/quorate-console-`);
  private readonly processes = new Map<number, ChildProcess>();
  /** The cluster admin's token. */
  root = "";

  private constructor(private readonly ids: number[]) {}

  /** Starts the nodes. They require tokens, unless `open` is set. */
  static async start({ open = false, size = 3 } = {}) {
    const cluster = new Cluster([1, 2, 3].slice(0, size));
    try {
      for (const id of cluster.ids) cluster.startNode(id);
      await eventually(async () => {
        const { nodes } = await cluster.call("Nodes/List", {});
        if (nodes?.filter((node) => node.reachable).length !== size) throw new Error("not all nodes are reachable");
        if (!(await cluster.call("Nodes/ClusterVersion", {})).finalized) throw new Error("not finalized");
        await cluster.call("Access/CreateTenant", { name: "acme" });
      });
      cluster.root = await cluster.token("admin", "", "root");
      if (!open) await cluster.requireTokens();
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  address = (id = 1) => `${HOST}:${7300 + id}`;
  url = (id = 1) => `http://${this.address(id)}`;

  startNode(id: number) {
    const base = `${this.directory}/${id}`;
    const nodes = this.ids.map((id) => `{ id = ${id}, address = "${this.address(id)}" }`);
    writeFileSync(
      `${base}.toml`,
      `cluster = "demo"
       node = ${id}
       folder = "${base}"
       listen = "${this.address(id)}"
       advertise = "${this.address(id)}"
       nodes = [${nodes}]
       placement = { labels = { zone = "${"abc"[id - 1]}" }, initial_mode = "advise", disk_capacity_bytes = ${2 ** 36} }
       timeouts = { election_ms = 2000 }
       limits = { management_time_percent = 100 }`,
    );
    const log = openSync(`${base}.log`, "a");
    const words = ["serve", "--stop-with-input", "--config", `${base}.toml`];
    const child = spawn(BINARY, words, { stdio: ["pipe", log, log] });
    child.on("exit", () => child.killed || console.error(readFileSync(`${base}.log`, "utf8")));
    this.processes.set(id, child);
    closeSync(log);
  }

  async kill(id: number) {
    const child = this.processes.get(id);
    if (child?.kill("SIGKILL")) await once(child, "exit");
  }

  async stop() {
    for (const id of this.processes.keys()) await this.kill(id);
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** Sends a request as the cluster admin, and returns the body of the result or of the plugin's outcome. */
  async send(path: string, body: BodyInit, method = "POST", headers = {}) {
    const authorization = this.root && { authorization: `Bearer ${this.root}` };
    headers = { ...headers, ...authorization, "connect-timeout-ms": `${TIMEOUT_MS}` };
    const response = await fetch(`${this.url()}/${path}`, { method, body, headers });
    if (response.ok || response.headers.has("quorate-outcome")) return response.text();
    throw new Error(`${path}: ${await response.text()}`);
  }

  async call<M extends keyof Methods>(method: M, message: Methods[M]["request"]): Promise<Methods[M]["response"]> {
    const headers = { "content-type": "application/json" };
    return JSON.parse(await this.send(`quorate.v1.${method}`, JSON.stringify(message), "POST", headers));
  }

  submit = (group: string, command: BodyInit, query = "") => this.send(`v1/groups/${group}/commands${query}`, command);
  query = (group: string, request: BodyInit, query = "") => this.send(`v1/groups/${group}/queries${query}`, request);
  upload = (reference: string, name: string) =>
    this.send(`v1/plugins/${reference}`, readFileSync(component(name)), "PUT");
  requireTokens = () => this.call("Access/SetSecurity", { step: "SECURITY_STEP_REQUIRED" });

  /** Creates a token. An empty `tenant` selects the cluster scope. */
  async token(role: string, tenant = "acme", name = role) {
    const request = { name, tenant, role: `TOKEN_ROLE_${role.toUpperCase()}` as TokenRole };
    return (await this.call("Access/CreateToken", request)).text!;
  }
}
