// The calls of `event-key.set`, which the harness does not show.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine } from "../quorate/index.ts";
import { MemoryHost } from "../quorate/typed/memory-host.ts";
import { compile } from "../quorate/typed/plugin.ts";
import { Runtime } from "../quorate/typed/runtime.ts";

const bells = machine({ events: { rang: {} } })
  .scheduled("echo", {}, (ctx) => ctx.emit("rang", {}))
  .command("plan", { args: { room: z.string() }, routingKey: "room" }, (ctx) => ctx.schedule("a", ctx.time, "echo"))
  .command("ringAll", {}, (ctx) => ctx.emit("rang", {}))
  .command("ringTwice", { args: { room: z.string().trim() }, routingKey: "room" }, (ctx) => {
    ctx.emit("rang", {});
    ctx.emit("rang", {});
  });

test("a call with a routing key sets it once, at its first event", () => {
  const keys: string[] = [];
  const host = new MemoryHost();
  host.setEventKey = (key) => keys.push(new TextDecoder().decode(key));
  const runtime = new Runtime(compile(bells), host);
  const position = () => ({ index: ++host.index, ordinal: 0, timeMs: host.timeMs });
  const submit = (method: string, args: object) =>
    runtime.call(new TextEncoder().encode(JSON.stringify({ method, args })), position());

  submit("plan", { room: "zoë" });
  submit("ringAll", {});
  assert.equal(keys.length, 0);
  // The key is the argument as it was sent, before the schema's transforms.
  submit("ringTwice", { room: " ada" });
  for (let timer; (timer = host.nextTimer(Infinity)) !== undefined;) runtime.fired(timer, position());
  assert.deepEqual(keys, [" ada", "zoë"]);
});
