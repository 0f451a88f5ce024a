// Calls a memory machine's exports with a fake host, because a component is slow to compile.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeHost } from "./fake-host.ts";

interface Component {
  machine: {
    apply(index: bigint, ordinal: number, timeMs: bigint, command: Uint8Array): Uint8Array;
    query(request: Uint8Array): Uint8Array;
  };
  resharding: {
    release(timeMs: bigint, floor: Uint8Array, size: number): Uint8Array;
    adopt(timeMs: bigint): void;
  };
}

const EMPTY = new Uint8Array();

const host = await fakeHost(`
  const chunks = [];
  export const request = {};
  export const log = console.error;
  export const key = () => request.key;
  export const position = (key) => key;
  export const write = (chunk) => chunks.push(chunk);
  export const read = () => chunks.shift() ?? new Uint8Array();
  export const getRandomBytes = (length) => new Uint8Array(Number(length));
`);

test("a memory machine reshards", async () => {
  const { request } = host as { request: { key: Uint8Array } };
  const { machine, resharding } = (await import("./registers.ts")) as Component;
  const [low, high] = [Uint8Array.of(1), Uint8Array.of(0xff)];
  const values = (): Uint8Array[] =>
    [low, high].map((key) => {
      request.key = key;
      return machine.query(EMPTY);
    });
  for (request.key of [low, high]) machine.apply(1n, 0, 0n, request.key);

  assert.deepEqual(resharding.release(0n, EMPTY, 1), high);
  assert.deepEqual(values(), [low, EMPTY]);
  resharding.adopt(0n);
  assert.deepEqual(values(), [low, high]);
});
