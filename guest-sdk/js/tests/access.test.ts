// Who may call a method, and what it learns about a user.

import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { machine } from "../quorate/index.ts";
import { Harness, user } from "../quorate/testing.ts";

const doors = machine({ rejections: { FORBIDDEN: { description: "Locked.", data: { door: z.int() } } } })
  .command("plain", {}, () => undefined)
  .command("both", { access: ["token", "group"] }, () => undefined)
  .command("relay", { access: ["group"] }, () => undefined)
  .query("who", { result: z.string(), access: ["user", "token"] }, (ctx) => JSON.stringify(ctx.caller() ?? null))
  .query("locked", { access: ["user"] }, (ctx) => ctx.reject("FORBIDDEN", { door: 1 }));
const forbidden = { code: "FORBIDDEN", data: undefined };

test("a method admits only its kinds of callers", () => {
  const group = new Harness(doors);
  for (const [caller, admitted] of [
    [undefined, "plain both who"],
    [{ name: "user:test:ada", role: "write" }, "plain both who"],
    [{ name: "group:shop", role: "group" }, "plain both relay"],
    [user("ada"), "who"],
  ] as const) {
    group.caller = caller;
    for (const method of ["plain", "both", "relay", "who"] as const) {
      if (admitted.includes(method)) group.call(method);
      else assert.throws(() => group.call(method), forbidden);
    }
  }
  assert.throws(() => group.send("command", '{"method":"plain","args":{"unknown":1}}'), forbidden);
  assert.throws(() => group.call("locked"), { code: "FORBIDDEN", data: { door: 1 } });
  const description = JSON.stringify(group.send("query", '{"method":"$describe"}'));
  assert.deepEqual(description.match(/(?<="access":).*?]/g), ['["group"]', '["token","user"]', '["user"]']);
});

test("only a user has an issuer, a subject and claims", () => {
  const group = new Harness(doors);
  for (const caller of [user("urn:ada", { org: "acme" }, "login"), { name: "user:login:ada", role: "write" }]) {
    group.caller = caller;
    assert.deepEqual(JSON.parse(group.call("who")), caller);
  }
});

test("an invalid access is a mistake in the definition", () => {
  for (const access of [[], "user", ["users"], null] as unknown as ["user"][]) {
    assert.throws(() => new Harness(machine({}).query("a", { access }, () => undefined)), /non-empty array/);
  }
});

test("a method that is routed by its caller has the user's name as its routing key", () => {
  const options = { result: z.string(), access: ["user"], routeByCaller: true } as const;
  const group = new Harness(machine({}).query("key", options, (ctx) => ctx.routingKey));
  assert.throws(() => group.call("key"), forbidden);
  group.caller = user("urn:ada", {}, "login");
  assert.equal(group.call("key"), "user:login:urn:ada");
});

test("only a method for users that has no other routing key can be routed by its caller", () => {
  const withKey = { access: ["user"], args: { room: z.string() }, routingKey: "room" };
  for (const options of [{}, { access: ["user", "token"] }, withKey] as object[]) {
    const definition = machine({}).query("a", { ...options, routeByCaller: true }, () => undefined);
    assert.throws(() => new Harness(definition), /`routeByCaller` requires/);
  }
});
