// Keeps a copy of the table `customers` in PostgreSQL, which the variables PGHOST, PGUSER and so on name.
//
// Usage: copy.ts load FILE, or copy.ts follow GROUP

import { open } from "node:fs/promises";
import pg from "pg";
import { Client } from "quorate-client";

/** A line of `quorate table export`, or the payload of an event. A deleted row has no value. */
interface Change {
  routing_key: string;
  key: number;
  value?: { name: string; points: number };
}

const database = new pg.Client();

async function apply(json: string): Promise<void> {
  const { routing_key: city, key: id, value } = JSON.parse(json) as Change;
  if (value) {
    await database.query(
      `INSERT INTO customers VALUES ($1, $2, $3, $4)
       ON CONFLICT (city, id) DO UPDATE SET name = $3, points = $4`,
      [city, id, value.name, value.points],
    );
  } else {
    await database.query("DELETE FROM customers WHERE city = $1 AND id = $2", [city, id]);
  }
}

async function load(file: string): Promise<void> {
  await database.query(`BEGIN;
    CREATE TABLE IF NOT EXISTS customers (city text, id bigint, name text, points bigint, PRIMARY KEY (city, id));
    DELETE FROM customers`);
  for await (const line of (await open(file)).readLines()) await apply(line);
  await database.query("COMMIT");
}

async function follow(name: string): Promise<void> {
  const group = new Client(process.env.QUORATE_SERVER ?? "127.0.0.1:7300").group(name);
  const watch = await group.watch({ consumer: "postgres", topics: ["customer"], progress: true });
  for await (const item of watch) {
    if (item.type === "event") await apply(item.text);
    await group.acknowledge("postgres", watch.cursor);
  }
}

const [action, argument] = process.argv.slice(2);
if (!argument || (action !== "load" && action !== "follow")) throw new Error("expected `load FILE` or `follow GROUP`");
await database.connect();
await (action === "load" ? load : follow)(argument);
await database.end();
