// Moves the rows, index entries and scheduled calls of whole routing keys between ranges.

import { adoptPairs, bounds, KeySpace, releasePairs } from "../ranges.ts";
import { type Data, join, Rejection, type Store, storeResharding } from "../store.js";
import { fromBytes, toBytes } from "./binary.ts";
import { DUE_INDEX, ROUTES } from "./keys.ts";
import type { Runtime } from "./runtime.ts";

const ROUTED = new KeySpace(toBytes(ROUTES), { nested: true });

/** Whether the store has pairs that no slice would include, and that a merge would therefore lose. */
function hasStrayKeys(store: Store): boolean {
  const has = (from: Data, to: Data) => !store.range(from, to, { page: 1 }).next().done;
  const { start, end } = bounds();
  if (end && has(ROUTED.key(end), toBytes(DUE_INDEX))) return true;
  return has("", ROUTED.key(start)) || has(toBytes("\xff"), null);
}

/** Returns the component's export `resharding`. */
export function resharding({ isRouted, scheduler, indexBuilder }: Runtime): object {
  return storeResharding({
    release(_, store, floor, size) {
      if (!isRouted) throw new Rejection("no method of the plugin has a routing key");
      if (hasStrayKeys(store)) {
        throw new Rejection("the store has untyped keys or rows of other ranges; remove them in a migration");
      }
      const { border, slice } = releasePairs(store, [ROUTED], floor, size, (pair) => scheduler.released(pair));
      const state = indexBuilder.released();
      return { border, slice: state ? join(slice, toBytes(state)) : slice };
    },
    adopt({ timeMs }, store, slice) {
      const state = adoptPairs(store, slice, (pair) => scheduler.adopted(pair, timeMs));
      indexBuilder.adopted(fromBytes(state), timeMs);
    },
  });
}
