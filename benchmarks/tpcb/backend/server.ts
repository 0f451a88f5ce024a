// The plugins' methods in a conventional backend, with the same requests over HTTP. It has no framework, validates
// nothing, and needs one prepared statement for each request.
// Usage: node server.js PORT POSTGRES_PORT

import { createServer } from "node:http";
import pg from "pg";

const CONNECTIONS = 32;
const PAGE = "select id, tid, bid, aid, delta, mtime from history where id >= $1 order by id limit 100";
const SUM_ROWS_MAX = 500;
const SUMMED = { accounts: "balance", tellers: "balance", branches: "balance", history: "delta" };

type Args = Record<"aid" | "tid" | "bid" | "delta" | "first", number> & { table: keyof typeof SUMMED };
type Change = Record<"id" | "tid" | "bid" | "aid" | "delta", number> & { mtime: Date };

const [port, postgresPort] = process.argv.slice(2).map(Number);
const pool = new pg.Pool({
  host: "127.0.0.1",
  port: postgresPort,
  user: "postgres",
  max: CONNECTIONS,
  idleTimeoutMillis: 0,
});

async function page(first: number): Promise<Change[]> {
  return (await pool.query<Change>({ name: "page", text: PAGE, values: [first] })).rows;
}

const methods = {
  async transact({ aid, tid, bid, delta }: Args): Promise<number> {
    const query = { name: "transact", text: "select transact($1, $2, $3, $4)", values: [aid, tid, bid, delta] };
    return (await pool.query<{ transact: number }>(query)).rows[0].transact;
  },
  async statement({ first }: Args): Promise<object> {
    return { rows: await page(first) };
  },
  async lines({ first }: Args): Promise<object[]> {
    return (await page(first)).map(({ id, aid, delta, mtime }) => ({ id, account: aid, amount: delta, time: mtime }));
  },
  async sum({ table, first }: Args): Promise<object> {
    const name = pg.escapeIdentifier(table);
    const rows = `select id, ${SUMMED[table]} as amount from ${name} where id >= $1 order by id limit $2`;
    const sums = "coalesce(sum(amount), 0)::float as total, count(*)::int as rows, coalesce(max(id), 0) as last";
    return (await pool.query<object>(`select ${sums} from (${rows}) as page`, [first, SUM_ROWS_MAX])).rows[0];
  },
};

async function call(body: string): Promise<string> {
  const { method, args } = JSON.parse(body) as { method: keyof typeof methods; args: Args };
  return JSON.stringify(await methods[method](args));
}

// The load generator keeps its connections between workloads.
createServer({ keepAliveTimeout: 0 }, (request, response) => {
  let body = "";
  request.on("data", (chunk: Buffer) => (body += chunk.toString()));
  request.on("end", () => {
    call(body).then(
      (reply) => response.end(reply),
      (error: unknown) => response.writeHead(500).end(String(error)),
    );
  });
}).listen(port, "127.0.0.1");
