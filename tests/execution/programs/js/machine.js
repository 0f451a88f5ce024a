// The corpus program in JavaScript. ../../README.md lists its commands.

import { Rejection, storeMachine, text } from "./quorate/store.js";

function work(count) {
  const numbers = Array.from({ length: count }, (_, number) => (number * 7919) % 1009).sort((a, b) => a - b);
  return numbers.reduce((roots, number) => roots + Math.sqrt(number), 0).toFixed(3);
}

function recurse(depth, store) {
  if (depth > 0) return recurse(depth - 1, store) ^ depth;
  store?.get("missing");
  return 0;
}

function run(verb, number, store) {
  switch (verb) {
    case "work":
      return work(number);
    case "recurse":
      return recurse(number, null);
    case "recurse-host":
      return recurse(number, store);
    case "allocate":
      return new Uint8Array(number).length;
    case "trap":
      throw new Error("as asked");
    default:
      throw new Rejection("unknown command");
  }
}

export const { machine } = storeMachine({
  apply(context, store, command) {
    const [verb, digits] = text(command).split(" ");
    const reply = String(run(verb, Number(digits), store));
    store.put(verb, reply);
    context.emit("done", reply);
    return reply;
  },

  query(host, store, request) {
    return store.get(request) ?? "";
  },
});
