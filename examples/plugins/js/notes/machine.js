// Numbered notes for each routing key, in ranges that can split and merge.

import { adoptPairs, KeySpace, owns, positionOf, releasePairs, routingKey } from "./quorate/ranges.ts";
import { fromOrdered, join, ordered, Rejection, storeMachine } from "./quorate/store.js";

const COUNTS = new KeySpace("c");
const NOTES = new KeySpace("n", { nested: true });

export const { machine, resharding } = storeMachine({
  apply(context, store, note) {
    const key = routingKey();
    if (!key) throw new Rejection("a note needs a routing key");
    const position = positionOf(key);
    const count = fromOrdered(store.get(COUNTS.key(position)) ?? ordered(0)) + 1n;
    store.put(COUNTS.key(position), ordered(count));
    store.put(join(NOTES.key(position), ordered(count)), note);
    return count;
  },

  query(host, store, key) {
    const position = positionOf(key);
    if (!owns(position)) throw new Rejection("the key belongs to another range");
    return join(...Array.from(store.prefix(NOTES.key(position)), ({ value }) => join(value, "\n")));
  },

  release: (context, store, floor, size) => releasePairs(store, [COUNTS, NOTES], floor, size),
  adopt: (context, store, slice) => adoptPairs(store, slice),
});
