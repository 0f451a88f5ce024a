// The conformance suite tests most of `$import`. Its plugin has no table of maps.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine, table } from "../quorate/index.ts";
import { Harness } from "../quorate/testing.ts";

test("a map with its keys in another order is the same row", () => {
  const group = new Harness(machine({ tables: { usage: table(z.string(), z.record(z.string(), z.int())) } }));
  const rows = [
    { x: 1, y: 2 },
    { y: 2, x: 1 },
    { y: 1, x: 2 },
  ].map((row) => ["", "a", row]);
  const request = { method: "$import", args: { table: "usage", rows, replace: false, dryRun: false } };
  assert.deepEqual(group.send("command", JSON.stringify(request)), ["added", "unchanged", "kept"]);
});
