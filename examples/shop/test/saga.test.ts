import assert from "node:assert/strict";
import { test } from "node:test";
import ordersPlugin from "../orders/machine.ts";
import { Harness, Network } from "../orders/quorate/testing.ts";
import stockPlugin from "../stock/machine.ts";
// A plugin needs the harness from its own copy of the SDK.
import { Harness as StockHarness } from "../stock/quorate/testing.ts";

/** Orders from a stock of five, with a payment service that always responds with `status`. */
function place(quantity: number, status: number) {
  const [orders, stock] = [new Harness(ordersPlugin), new StockHarness(stockPlugin)];
  const charges: unknown[] = [];
  const network = new Network({ orders, stock }).serve("payments", (request) => {
    charges.push(request.json());
    return { status };
  });
  stock.call("add", { item: "tea", quantity: 5, price: 300 });
  orders.call("place", { order: "a", item: "tea", quantity, card: "visa" });
  network.deliver();
  const { available, reserved } = stock.call("get", { item: "tea" }) ?? {};
  return { ...orders.call("get", { order: "a" }), available, reserved, charges };
}

const charges = [{ order: "a", card: "visa", amount: 600 }];

test("a paid order takes its stock", () => {
  assert.deepEqual(place(2, 201), { status: "paid", available: 3, reserved: 0, charges });
});

test("an order without stock is not charged", () => {
  assert.deepEqual(place(6, 201), { status: "unavailable", available: 5, reserved: 0, charges: [] });
});

test("a declined order releases its stock", () => {
  assert.deepEqual(place(2, 402), { status: "declined", available: 5, reserved: 0, charges });
});

test("an uncertain payment keeps its reservation", () => {
  assert.deepEqual(place(2, 503), { status: "charging", review: "unknown", available: 3, reserved: 2, charges });
  assert.deepEqual(place(2, 401), { status: "charging", review: "HTTP 401", available: 3, reserved: 2, charges });
});

test("an unknown reservation is neither charged nor released", () => {
  const orders = new Harness(ordersPlugin);
  const order = { order: "a", item: "tea", quantity: 1, card: "visa" };
  orders.call("place", order);
  assert.throws(() => orders.call("place", order), { code: "DUPLICATE_ORDER" });
  orders.answer(orders.outbox[0], { status: "unknown" });
  assert.deepEqual(orders.events("changed").at(-1), { order: "a", status: "reserving", review: "unknown" });
  assert.deepEqual(orders.outbox, []);
});

test("a reservation that fails for another reason than stock is flagged", () => {
  const orders = new Harness(ordersPlugin);
  orders.call("place", { order: "a", item: "tea", quantity: 1, card: "visa" });
  orders.answer(orders.outbox[0], { status: "rejected", rejection: { code: "ALREADY_RESERVED", message: "" } });
  assert.deepEqual(orders.call("get", { order: "a" }), { status: "reserving", review: "ALREADY_RESERVED" });
});
