// A stand-in for a payment service. It accepts every card except "declined", and keeps its records in memory.
//
// Usage: node payments.js [PORT]

import { createServer } from "node:http";
import { json } from "node:stream/consumers";

/** @typedef {{ status: number, body: object }} Reply */

/** @type {Map<string, Reply>} */
const repliesByKey = new Map();

/** @type {(payment: unknown) => Reply} */
function charge(payment) {
  const { order, card, amount } = Object(payment);
  if (!card || !Number.isSafeInteger(amount)) return { status: 400, body: { error: "expected a card and an amount" } };
  if (card === "declined") return { status: 402, body: { error: "card declined" } };
  console.log(`charged ${amount} for order ${order}`);
  return { status: 201, body: { amount } };
}

/** @type {(request: import("node:http").IncomingMessage, payment: unknown) => Reply} */
function handle({ method, url, headers }, payment) {
  if (method !== "POST" || url !== "/charges") return { status: 404, body: { error: "use POST /charges" } };
  const key = headers["idempotency-key"];
  if (typeof key !== "string") return { status: 400, body: { error: "expected an Idempotency-Key" } };
  // A repeated request gets the first reply, and charges nothing.
  const reply = repliesByKey.get(key) ?? charge(payment);
  repliesByKey.set(key, reply);
  return reply;
}

const server = createServer(async (request, response) => {
  const { status, body } = handle(request, await json(request).catch(() => undefined));
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
});

server.listen(Number(process.argv[2] ?? 8000), "127.0.0.1", () => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  console.log(`listening on http://127.0.0.1:${port}`);
});
