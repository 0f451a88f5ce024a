// The network between a client and a real node, which a test can break.

import { connect, createServer, type Socket } from "node:net";
import type { TestContext } from "node:test";
import { listen } from "./support.js";

export class Link {
  address = "";
  /** Acts like a proxy that does not pass WebSockets. */
  stripsUpgrades = false;
  /** If not, acts like a gateway that has no route for it. */
  knowsSocketPath = true;
  /** Resets the connection in place of the next response that contains this text. */
  loseNext: string | undefined;
  /** Runs when that happens. */
  onLoss?: () => void;
  /** Answers every command with this raw HTTP response. */
  refusal?: string;
  /** The open connections that carry a WebSocket, and those that carry one live query. */
  readonly sockets = new Set<Socket>();
  readonly streams = new Set<Socket>();
  readonly #all = new Set<Socket>();
  #isDown = false;

  static async to(t: TestContext, target: string): Promise<Link> {
    const link = new Link();
    const { hostname, port } = new URL(`http://${target}`);
    const server = createServer((client) => link.#relay(client, connect(Number(port), hostname)));
    t.after(() => link.#all.forEach((socket) => socket.destroy()));
    link.address = await listen(t, server);
    return link;
  }

  /** Loses everything, including the closing of a connection. Neither side gets a sign. */
  drop(): void {
    this.#isDown = true;
    for (const socket of this.#all) socket.removeAllListeners("data").removeAllListeners("close");
    this.sockets.clear();
  }

  /** Lets new connections through. The old ones stay dead, as after a change of address. */
  restore(): void {
    this.#isDown = false;
  }

  #relay(client: Socket, node: Socket): void {
    for (const socket of [client, node]) {
      this.#all.add(socket.on("error", () => undefined));
    }
    if (this.#isDown) return;
    node.on("close", () => client.end());
    node.on("data", (data) => {
      if (!this.loseNext || !data.includes(this.loseNext)) return void client.write(data);
      this.loseNext = undefined;
      this.onLoss?.();
      client.resetAndDestroy();
    });
    client.on("data", (data) => {
      let text = data.toString("latin1");
      if (this.refusal && /^POST \S+\/commands/.test(text)) return void client.end(this.refusal);
      if (!client.writable) return;
      if (!this.knowsSocketPath && text.startsWith("GET /v1/live")) return void client.end("HTTP/1.0 502 None\r\n\r\n");
      if (this.stripsUpgrades) text = text.replace(/^upgrade: websocket\r\n/im, "");
      if (/^upgrade: websocket/im.test(text)) this.sockets.add(client);
      if (/^POST \S+\/live/.test(text)) this.streams.add(client);
      node.write(text, "latin1");
    });
    client.on("close", () => {
      node.destroy();
      this.sockets.delete(client);
      this.streams.delete(client);
    });
  }
}
