// A starter memory machine that keeps a running sum.

import { memoryMachine, Rejection, text } from "./quorate/memory.js";

const LARGEST = 2n ** 64n - 1n;

function number(bytes, errorMessage) {
  const digits = text(bytes)?.trim() ?? "";
  if (!/^[0-9]+$/.test(digits)) throw new Rejection(errorMessage);
  return BigInt(digits);
}

export const { machine, snapshot } = memoryMachine({
  // The state.
  sum: 0n,

  // Adds a number and replies with the new sum. Every replica applies every command, in the same order.
  apply(context, command) {
    const larger = this.sum + number(command, "expected a number");
    // Validate first, because a rejection must leave the state unchanged.
    if (larger > LARGEST) throw new Rejection("the sum would be too large");
    this.sum = larger;
    context.emit("added", this.sum);
    return this.sum;
  },

  // Replies to any query with the sum. Queries are read-only.
  query(host, request) {
    return this.sum;
  },

  // Returns the whole state. Anything omitted is lost at the next checkpoint.
  save() {
    return String(this.sum);
  },

  // Restores the state that `save` returned.
  load(saved) {
    this.sum = number(saved, "the snapshot is not a number");
  },
});
