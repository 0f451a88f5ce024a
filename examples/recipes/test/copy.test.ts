// Follows the manual's steps with a real node and a real PostgreSQL.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { test } from "node:test";
import pg from "pg";
import { Client } from "quorate-client";
import { blocks, eventually, HOST, Sandbox, shell, stop } from "./support.ts";

const programs = process.env.QUORATE_POSTGRES;
const skip = !programs && "QUORATE_POSTGRES does not name the directory of PostgreSQL's programs";

async function startNode(sandbox: Sandbox): Promise<void> {
  const options = `--listen ${HOST}:7300 --folder '${sandbox.directory}/node' --output json --stop-with-input`;
  const { stdout } = sandbox.start(`quorate dev plugin ${options}`);
  assert.ok(stdout);
  for await (const line of createInterface(stdout)) {
    const { event } = JSON.parse(line) as { event?: string };
    assert.notEqual(event, "failed", line);
    if (event === "deployed") return;
  }
  assert.fail("quorate dev has stopped");
}

async function copiedRows(): Promise<string[]> {
  const database = new pg.Client();
  await database.connect();
  try {
    const { rows } = await database.query<{ row: string }>("SELECT customers::text AS row FROM customers ORDER BY 1");
    return rows.map(({ row }) => row);
  } finally {
    await database.end();
  }
}

test("the copy converges despite changes during the first load, repeats and crashes", { skip }, async (t) => {
  const sandbox = new Sandbox(t);
  sandbox.startPostgres(programs ?? "");
  await startNode(sandbox);
  const client = new Client(`${HOST}:7300`, { timeoutMs: 300_000 });
  t.after(() => client.close());
  t.after(() => rmSync("customers.jsonl", { force: true }));

  const expected = new Map<string, string>();
  let points = 0;
  async function change(method: "save" | "remove", city: string, id: number): Promise<void> {
    const customer = method === "save" ? { name: "Zoë", points: ++points } : undefined;
    await client.group("dev/shop").submit(JSON.stringify({ method, args: { city, id, customer } }));
    if (customer) expected.set(city + String(id), `(${[city, id, customer.name, customer.points].join()})`);
    else expected.delete(city + String(id));
  }
  const converged = () => eventually(async () => assert.deepEqual(await copiedRows(), [...expected.values()].sort()));
  const [, retain, create, skipBacklog, exportRows, load, follow] = blocks("sh").join("").trim().split("\n");

  for (const city of ["berlin", "oslo"]) for (let id = 0; id < 10; id++) await change("save", city, id);
  shell(`${retain}; ${create}; ${skipBacklog}`);
  // The export has these changes, and the worker repeats them.
  await change("save", "berlin", 1);
  await change("save", "berlin", 1);
  await change("remove", "berlin", 2);
  await change("remove", "oslo", 3);
  await change("save", "oslo", 3);
  shell(exportRows);
  await change("remove", "oslo", 1);
  await change("save", "oslo", 2);
  shell(load);

  for (let crash = 0; crash < 3; crash++) {
    const worker = sandbox.start(follow);
    await converged();
    const changes = (async () => {
      for (let id = 0; id < 30; id++) await change((id + crash) % 3 ? "save" : "remove", "oslo", id);
    })();
    await change("save", "berlin", crash);
    await stop(worker, "SIGKILL");
    await changes;
  }

  // An import emits no event, so the pending one is outdated.
  await change("save", "berlin", 5);
  const imported = JSON.stringify({ routing_key: "berlin", key: 5, value: { name: "Ada", points: 0 } });
  shell(`echo '${imported}' | quorate table import dev/shop customers - --replace`);
  expected.set("berlin5", "(berlin,5,Ada,0)");
  // A reload removes rows that only the copy has.
  shell(`'${programs ?? ""}/psql' -c "INSERT INTO customers VALUES ('rome', 1, '', 0)"`);
  shell(`${skipBacklog}; ${exportRows}; ${load}`);
  await change("save", "berlin", 99);
  sandbox.start(follow);
  await converged();
  assert.match(shell(blocks("sh")[0]), /T0[78]:00:00/);
});
