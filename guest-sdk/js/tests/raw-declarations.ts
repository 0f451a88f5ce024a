// Checked by the compiler only, because the raw SDK needs a host.

import { memoryMachine } from "../quorate/memory.js";
import { Rejection, storeMachine, type Store, text } from "../quorate/store.js";

const clear = (store: Store) => store.deleteRange("");

export const { machine, lifecycle } = storeMachine({
  apply(context, store, command) {
    const caller = context.caller();
    if (!caller) throw new Rejection("a token is required");
    store.put(caller.name, command);
    // @ts-expect-error Objects must be encoded.
    context.emit("signed", caller);
  },
  query(_, store, request) {
    // @ts-expect-error A query cannot write.
    clear(store);
    return store.get(request);
  },
  leaderStart: (callback, _, term) => callback.propose(term),
});

export const { snapshot } = memoryMachine({
  sum: 0,
  add(amount: number) {
    this.sum += amount;
  },
  apply(_, command) {
    this.add(command.length);
    return this.sum;
  },
  query() {
    return this.sum;
  },
  save() {
    return this.sum;
  },
  load(saved) {
    // @ts-expect-error The state keeps its type.
    this.sum = text(saved);
  },
});
