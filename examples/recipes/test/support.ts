// Runs the commands of the manual's page, and the servers that they need.

import { type ChildProcess, execFileSync, spawn, type SpawnOptions } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";

const PAGE = join(process.env.QUORATE_CHECKOUT ?? "../..", "docs/plugins/recipes.md");
const WAIT_MS_MAX = 300_000;
const POLL_MS = 50;
/** PostgreSQL refuses to run as root. */
const NOBODY = 65_534;
/** A loopback address of this process, on which the default ports are free. */
export const HOST = [127, 1 + (process.pid >> 16), (process.pid >> 8) & 255, process.pid & 255].join(".");

Object.assign(process.env, {
  PATH: [dirname(process.env.QUORATE_BINARY ?? "."), "node_modules/.bin", process.env.PATH].join(":"),
  QUORATE_SERVER: `${HOST}:7300`,
  PGHOST: HOST,
  PGPORT: "5432",
  PGUSER: "postgres",
  PGDATABASE: "postgres",
});

/** The page's code blocks in a language. */
export function blocks(language: string): string[] {
  const found = readFileSync(PAGE, "utf8").matchAll(/^```(\w+)\n(.*?)^```/gms);
  return [...found].filter(([, name]) => name === language).map(([, , code]) => code);
}

export function shell(script: string): string {
  return execFileSync("sh", ["-ec", script], { encoding: "utf8", timeout: WAIT_MS_MAX });
}

/** Repeats `attempt` until it does not throw. */
export async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  for (const deadline = Date.now() + WAIT_MS_MAX; ;) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await setTimeout(POLL_MS);
  }
}

/** Processes and files that end with a test. */
export class Sandbox {
  readonly directory = mkdtempSync(join(tmpdir(), "quorate-recipes-"));
  readonly #children: ChildProcess[] = [];

  constructor(t: TestContext) {
    t.after(async () => {
      for (const child of this.#children.toReversed()) await stop(child, "SIGINT");
      rmSync(this.directory, { recursive: true, force: true });
    });
  }

  start(command: string, options: SpawnOptions = {}): ChildProcess {
    const child = spawn("sh", ["-c", `exec ${command}`], { stdio: ["pipe", "pipe", "inherit"], ...options });
    this.#children.push(child);
    return child;
  }

  startPostgres(programs: string): void {
    const options = { cwd: this.directory, ...(process.getuid?.() === 0 && { uid: NOBODY, gid: NOBODY }) };
    if (options.uid) chownSync(this.directory, NOBODY, NOBODY);
    const settings = ["--username=postgres", "--auth=trust", "--no-locale", "--encoding=UTF8", "--no-sync"];
    execFileSync(join(programs, "initdb"), [...settings, "postgres"], options);
    this.start(`'${programs}/postgres' -D postgres -h ${HOST} -k '' -F`, options);
  }
}

export async function stop(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.kill(signal)) await once(child, "exit");
}
