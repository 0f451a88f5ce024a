import assert from "node:assert/strict";
import { test } from "node:test";
import plugin from "../machine.ts";
import { Harness } from "../quorate/testing.ts";

test("a counter cannot become negative", () => {
  const group = new Harness(plugin);
  assert.equal(group.call("add", { name: "tea", amount: 2 }), 2);
  assert.throws(() => group.call("add", { name: "tea", amount: -3 }), { code: "NEGATIVE" });
  assert.deepEqual(group.call("list").rows, [{ key: "tea", value: 2 }]);
  assert.deepEqual(group.events("added"), [{ name: "tea", total: 2 }]);
});
