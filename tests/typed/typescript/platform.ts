// Methods that test the runtime's globals and popular npm packages.

import { nanoid } from "nanoid";
import { v4, v7 } from "uuid";
import { z } from "zod";
import { machine } from "./quorate/index.ts";

const Texts = z.array(z.string());
// Packages such as lodash keep this reference.
const random = Math.random;

function failure(action: () => unknown): string {
  try {
    action();
    return "no error";
  } catch (error) {
    return (error as Error).name;
  }
}

export const platform = machine({})
  .command("ids", { result: Texts }, () => [v4(), v7(), v7(), nanoid(), String(random())])
  .query("link", { args: { url: z.url() }, result: z.string() }, (_, { url }) => {
    const link = new URL("../seats", url);
    link.search = new URLSearchParams({ row: "é 1" }).toString();
    return link.href;
  })
  .query("globals", { result: Texts }, () => Object.getOwnPropertyNames(globalThis))
  .query("conversions", { result: Texts }, () => {
    const original = { times: new Map([[1n, new Date(5)]]) };
    const copy = structuredClone(original);
    original.times.clear();
    const padded = new Uint32Array(3);
    crypto.getRandomValues(padded.subarray(1, 2));
    return [
      String(copy.times.get(1n)?.getTime()),
      new TextDecoder().decode(new TextEncoder().encode("é😀\ud800")),
      failure(() => new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.of(0xff))),
      btoa(atob("/w==")),
      Array.from(padded, Boolean).join(),
      failure(() => crypto.getRandomValues(new Uint8Array(65_537))),
    ];
  })
  .command("trace", {}, () => {
    console.warn(new Error("logged").stack);
    throw new Error("thrown");
  });
