// Messages, with a fake host. The conformance suite runs a store machine as a component.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Answer } from "../quorate/messages.ts";
import { fakeHost } from "./fake-host.ts";

const host = await fakeHost(`
  export const sent = [];
  export const send = (...fields) => sent.push(fields);
  export const log = () => {};
  export const getRandomBytes = (length) => new Uint8Array(Number(length));
`);
const { sent } = host as { sent: unknown[] };
const { send } = await import("../quorate/messages.ts");
const { bytes, memoryMachine, Rejection } = await import("../quorate/memory.js");

test("only valid fields reach the host", () => {
  const valid = { origin: "zoë", to: "bank", command: "credit", tag: 0 };
  const mistakes: [object, RegExp][] = [
    [{ to: undefined }, /`to` must be/],
    [{ to: "\ud800" }, /`to` must be/],
    [{ origin: undefined }, /needs `origin`/],
    [{ command: null }, /needs `command`/],
    [{ tag: {} }, /expected a string/],
    [{ routingKey: "bob" }, /no field `routingKey`/],
  ];
  send(valid);
  for (const [fields, error] of mistakes) assert.throws(() => send({ ...valid, ...fields }), error);
  assert.deepEqual(sent, [[bytes("zoë"), "bank", bytes(""), bytes("credit"), bytes("0")]]);
});

test("a memory machine receives answers", () => {
  const received: Answer[] = [];
  const answers = memoryMachine({
    received,
    apply: () => undefined,
    query: () => undefined,
    save: () => undefined,
    load: () => undefined,
    answered(_, answer) {
      return answer.isApplied ? this.received.push(answer) : new Rejection("returned instead of thrown");
    },
  }).answers as { answered(...values: unknown[]): unknown };
  const [origin, tag, payload] = ["ada", "tag", "ok"].map(bytes);

  assert.equal(answers.answered(1, 2, 3, origin, tag, "reply", payload), undefined);
  assert.deepEqual(received, [{ origin, tag, outcome: "reply", payload, isApplied: true, isNotApplied: false }]);
  assert.throws(() => answers.answered(1, 2, 3, origin, tag, "rejection", payload));
});
