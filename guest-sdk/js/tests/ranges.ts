// A range of a sharded group in memory, which runs the typed SDK's real `release` and `adopt`.

import { type Binary, fromBytes, toBytes } from "../quorate/typed/binary.ts";
import { Store } from "../quorate/typed/host.ts";
import { MemoryHost } from "../quorate/typed/memory-host.ts";
import { compile } from "../quorate/typed/plugin.ts";
import { Runtime } from "../quorate/typed/runtime.ts";
import { fakeHost } from "./fake-host.ts";

interface Resharding {
  release(timeMs: number, floor: Uint8Array, size: number): Uint8Array;
  adopt(timeMs: number): void;
}

const host = await fakeHost(`
  const chunks = [];
  export const current = {};
  export const log = console.error;
  export const bounds = () => [new Uint8Array(), null];
  export const write = (chunk) => chunks.push(chunk);
  export const read = () => chunks.shift() ?? new Uint8Array();
  export const getRandomBytes = (length) => new Uint8Array(Number(length));
  export const put = (key, value) => current.store.put(key, value);
  export const scan = (...values) => current.store.scan(...values);
  export function deleteRange(start, end) {
    for (let pairs; (pairs = scan(start, end, 1000, false)).length; ) pairs.forEach(({ key }) => current.store.delete(key));
  }
`);
const { current } = host as { current: { store: unknown } };
const { resharding } = await import("../quorate/typed/resharding.ts");

export class TestRange {
  readonly host = new MemoryHost();
  readonly store = new Store(this.host.store);
  #runtime;

  constructor(machine: unknown) {
    this.#runtime = new Runtime(compile(machine), this.host);
  }

  send(kind: "command" | "query", method: string, args: object): unknown {
    const request = new TextEncoder().encode(JSON.stringify({ method, args }));
    const position = kind === "command" ? this.#position() : undefined;
    const reply = this.host.transaction(undefined, () => this.#runtime.call(request, position));
    return JSON.parse(new TextDecoder().decode(reply));
  }

  /** Without a `timer`, the new plugin does not request the upgrade timer. */
  upgrade(machine: unknown, timer: number | undefined): void {
    this.#runtime = new Runtime(compile(machine), this.host);
    if (timer !== undefined) this.#runtime.fired(timer, this.#position());
  }

  /** Fires the next timer, and returns false if there is none. */
  step(): boolean {
    const timer = this.host.nextTimer(Infinity);
    if (timer !== undefined) this.#runtime.fired(timer, this.#position());
    return timer !== undefined;
  }

  /** Moves the routing keys from `floor` upwards. */
  moveTo(target: TestRange, floor: Binary): void {
    this.#resharding().release(this.host.timeMs, toBytes(floor), 2 ** 30);
    target.#resharding().adopt(target.host.timeMs);
  }

  pairs(start: Binary = "", end: Binary | null = null): [Binary, Binary][] {
    return Array.from(this.store.scan(start, end, false, 1000), ({ key, value }) => [fromBytes(key), fromBytes(value)]);
  }

  #resharding(): Resharding {
    current.store = this.host.store;
    return resharding(this.#runtime) as Resharding;
  }

  #position() {
    return { index: ++this.host.index, ordinal: 0, timeMs: this.host.timeMs };
  }
}
