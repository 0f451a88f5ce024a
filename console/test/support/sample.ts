import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { BINARY, type Cluster } from "./cluster";

/** The screens of a cluster with the sample data. */
export const SCREENS = [
  ...["overview", "nodes", "nodes/2", "placement", "backups", "plugins", "consumers"],
  ...["groups", "groups?show=troubled", "groups?show=deleted", "groups/acme/carts"],
  ...["overview", "playground", "data", "events", "outbox", "logs", "versions", "settings"].map(
    (tab) => `groups/acme/orders/${tab}`,
  ),
  ...["configurations", "services", "namespaces"].map((screen) => `nacos/${screen}`),
  ...["tenants", "tenants/acme", "tokens", "audit", "audit?show=local"],
];

/** Calls a command of the typed group `acme/orders`. */
export const order = (cluster: Cluster, method: string, args = {}) =>
  cluster.submit("acme/orders", JSON.stringify({ method, args }));

/** Creates a typed group with a lagging consumer and a trap, a sharded group, and a backup. */
export async function createSample(cluster: Cluster) {
  await cluster.upload("acme/orders@1", "probe-rust");
  await cluster.upload("acme/kv@1", "kv");
  await cluster.call("Groups/Create", {
    name: "acme/orders",
    plugin: "acme/orders@1",
    limits: { eventRetentionMs: "86400000" },
  });
  const sharding = { partitioning: "PARTITIONING_ORDERED" as const, splitAt: ["g", "p"].map(btoa) };
  await cluster.call("Groups/Create", { name: "acme/carts", plugin: "acme/kv@1", sharding });
  await cluster.call("Consumers/Create", { group: "acme/orders", name: "billing" });
  for (const name of ["books", "games", "music"]) await order(cluster, "add", { name, amount: 3 });
  await order(cluster, "crash");
  const env = { ...process.env, QUORATE_SERVER: cluster.address(), QUORATE_TOKEN: cluster.root };
  for (const command of ["backup key create backup.key", "backup create archive --cluster --key-file backup.key"]) {
    await promisify(execFile)(BINARY, command.split(" "), { env, cwd: cluster.directory });
  }
}
