import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { HOST } from "./cluster";

/** Starts a reverse proxy that serves `target` below a path prefix, and nothing outside it. */
export async function startProxy(target: string, prefix = "/tools/quorate") {
  const server = createServer((incoming, outgoing) => {
    const { url = "", method, headers } = incoming;
    if (!url.startsWith(`${prefix}/`)) return void outgoing.writeHead(404).end();
    const upstream = request(target + url.slice(prefix.length), { method, headers }, (response) => {
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers));
    });
    upstream.on("error", () => outgoing.destroy());
    outgoing.on("close", () => upstream.destroy());
    incoming.pipe(upstream);
  });
  await once(server.listen(0, HOST), "listening");
  const url = `http://${HOST}:${(server.address() as AddressInfo).port}${prefix}`;
  return { url, stop: () => server.close().closeAllConnections() };
}
