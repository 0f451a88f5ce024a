import assert from "node:assert/strict";
import { test } from "node:test";
import plugin from "../machine.ts";
import { Harness, user } from "../quorate/testing.ts";

await test("a hold belongs to one customer, and expires unless the seat is bought", () => {
  const shop = new Harness(plugin);
  const states = (): string[] => shop.call("list", {}).map((seat) => seat.state);
  shop.call("add", { seats: ["A1", "A2"] });
  shop.caller = user("ada");
  for (const seat of ["A1", "A2"]) shop.call("hold", { seat });
  shop.call("buy", { seat: "A1" });
  assert.deepEqual(states(), ["sold", "held"]);

  shop.caller = user("bob");
  assert.throws(() => shop.call("buy", { seat: "A2" }), { code: "NOT_HELD" });
  assert.deepEqual(states(), ["taken", "taken"]);
  shop.advance(301_000);
  assert.deepEqual(states(), ["taken", "free"]);
});
