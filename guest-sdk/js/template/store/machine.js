// A starter store machine that counts words.

import { fromOrdered, ordered, Rejection, storeMachine, text } from "./quorate/store.js";

function word(bytes) {
  const found = text(bytes)?.trim();
  if (!found || /\s/.test(found)) throw new Rejection("expected one word");
  return found;
}

/** Returns the stored count of a word. */
function count(store, word) {
  const stored = store.get(word);
  return stored ? fromOrdered(stored) : 0n;
}

export const { machine } = storeMachine({
  // Counts a word and replies with its new count. Every replica applies every command, in the same order.
  apply(context, store, command) {
    const key = word(command);
    const times = count(store, key) + 1n;
    store.put(key, ordered(times));
    context.emit("counted", key);
    return times;
  },

  // Replies with the count of a word. Queries are read-only.
  query(host, store, request) {
    return count(store, word(request));
  },
});
