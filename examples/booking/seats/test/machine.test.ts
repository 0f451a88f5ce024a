import assert from "node:assert/strict";
import { test } from "node:test";
import plugin from "../machine.ts";
import { Harness } from "../quorate/testing.ts";

await test("a hold expires unless the seat is bought", () => {
  const shop = new Harness(plugin);
  shop.call("add", { seats: ["A1", "A2"] });
  shop.call("buy", { seat: "A1", hold: shop.call("hold", { seat: "A1" }) });
  const hold = shop.call("hold", { seat: "A2" });
  shop.advance(301_000);
  assert.throws(() => shop.call("buy", { seat: "A2", hold }), { code: "NOT_HELD" });
  const states = shop.call("list", {}).map((seat) => seat.state);
  assert.deepEqual(states, ["sold", "free"]);
});
