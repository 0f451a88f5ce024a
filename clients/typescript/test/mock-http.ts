// A node whose HTTP responses, including live queries, are written by the test.

import { EventEmitter, once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { listen } from "./support.js";

/** A request and its pending response. */
export class Exchange {
  readonly closed: Promise<unknown>;

  constructor(
    readonly request: IncomingMessage,
    readonly body: string,
    readonly response: ServerResponse,
  ) {
    this.closed = once(response, "close");
  }

  reply(payload: string): void {
    this.response.setHeader("quorate-outcome", "reply").end(payload);
  }

  refuse(reason: string, metadata: object = {}, status = 400): void {
    this.response.writeHead(status, { "quorate-reason": reason }).end(JSON.stringify({ reason, ...metadata }));
  }

  /** Sends an answer of a live query. A string is a reply. */
  answer(result: string | object, applied = 1): this {
    const outcome = { ...(typeof result === "string" ? { reply: btoa(result) } : result), fuel: String(applied) };
    if (!this.response.headersSent) this.response.setHeader("content-type", "text/event-stream");
    this.response.write(`:\n\nevent: answer\ndata: ${JSON.stringify({ applied: String(applied), outcome })}\n\n`);
    return this;
  }

  /** Ends a live query. */
  end(reason: string): void {
    this.response.end(`event: ended\ndata: ${JSON.stringify({ reason })}\n\n`);
  }
}

export interface MockHttp {
  readonly address: string;
  /** Waits for the next POST request. */
  next(): Promise<Exchange>;
}

/** Starts the node, which answers every GET request with an empty page. */
export async function startMockHttp(t: TestContext): Promise<MockHttp> {
  const events = new EventEmitter();
  const queue: Exchange[] = [];
  const server = createServer((request, response) => {
    if (request.method === "GET") return void response.setHeader("content-type", "text/html").end("<main></main>");
    void text(request).then((body) => {
      queue.push(new Exchange(request, body, response));
      events.emit("request");
    });
  });
  t.after(() => server.closeAllConnections());
  return {
    address: await listen(t, server),
    async next() {
      for (;;) {
        const exchange = queue.shift();
        if (exchange) return exchange;
        await once(events, "request");
      }
    },
  };
}
