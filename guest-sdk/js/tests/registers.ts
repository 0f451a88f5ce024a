// A memory machine that reshards. It keeps the last command of each routing key.

import { compare, type Context, fromOrdered, join, memoryMachine, ordered } from "../quorate/memory.js";
import { positionOf, routingKey } from "../quorate/ranges.ts";

type Entry = [position: Uint8Array, value: Uint8Array];

function encode(entries: Entry[]): Uint8Array {
  return join(...entries.flat().flatMap((field) => [ordered(field.length), field]));
}

export const { machine, snapshot, resharding } = memoryMachine({
  // In descending order of position, because the highest positions move first.
  entries: [] as Entry[],

  put(position: Uint8Array, value: Uint8Array): void {
    this.entries = this.entries.filter(([other]) => compare(other, position) !== 0);
    this.entries.push([position, value]);
    this.entries.sort(([first], [second]) => compare(second, first));
  },

  apply(_context: Context, command: Uint8Array): void {
    this.put(positionOf(routingKey() ?? ""), command);
  },

  query(): Uint8Array | undefined {
    const position = positionOf(routingKey() ?? "");
    return this.entries.find(([other]) => compare(other, position) === 0)?.[1];
  },

  save(): Uint8Array {
    return encode(this.entries);
  },

  load(saved: Uint8Array): void {
    let end = 0;
    const next = (): Uint8Array => {
      const start = end + 8;
      end = start + Number(fromOrdered(saved.subarray(end, start)));
      return saved.slice(start, end);
    };
    while (end < saved.length) this.put(next(), next());
  },

  release(_context: Context, floor: Uint8Array, size: number): { border: Uint8Array; slice: Uint8Array } {
    const movable = this.entries.filter(([position]) => compare(position, floor) >= 0);
    for (const [index, [position, value]] of movable.slice(0, -1).entries()) {
      size -= position.length + value.length;
      if (size <= 0) return { border: position, slice: encode(this.entries.splice(0, index + 1)) };
    }
    return { border: floor, slice: encode(this.entries.splice(0, movable.length)) };
  },

  adopt(_context: Context, slice: Uint8Array): void {
    this.load(slice);
  },
});
