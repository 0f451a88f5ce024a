// A store machine keeps its state in an ordered key-value store that the host manages. Start with this kind. Do not
// keep state in variables between commands, because each log entry runs on a fresh instance.
//
//     import { Rejection, storeMachine, text } from "./quorate/store.js";
//
//     export const { machine } = storeMachine({
//       apply(context, store, command) {
//         store.put("newest", command);
//         return `thank you for ${text(command)}`;
//       },
//       query(host, store, request) {
//         return store.get("newest");
//       },
//     });
//
// Commands, queries, keys and values arrive as Uint8Array. Outputs can also be strings. `apply` and `query` return the
// reply, or throw a Rejection to reject the request. Any other exception fails the command with TRAPPED, leaves the
// state unchanged, and is written to the node's log.
//
// Timers: define `fired(context, store, id)`. Callbacks: define `leaderStart(callback, store, term)`, `leaderStop(callback,
// store, term)`, `startFollowing(callback, store, leader, term)`, `stopFollowing(...)`, `configurationCommitted(callback,
// store, index, voters, learners)`, `error(callback, store, message)`, `shutdown(callback, store)`. Then export `timers` and
// `lifecycle` as well, and list them in quorate.toml: exports = ["lifecycle", "timers"].
//
// Upgrades: define `stateVersion`, starting at 1, and `migrate(store, from)`, which converts the store from state
// version `from`. If it throws a Rejection, the group keeps its previous plugin version. Export `upgrade`, and list it
// in quorate.toml.
//
// Splits and merges: define `release(context, store, floor, size)` and `adopt(context, store, slice)`, usually with
// ranges.ts. Export `resharding`, and list it in quorate.toml.
//
// Messages: send them with messages.ts. To receive their outcomes, define `answered(context, store, answer)`. Export
// `answers`, and list it in quorate.toml.

import * as stream from "quorate:machine/snapshot-stream@0.1.0";
import * as space from "quorate:machine/store@0.1.0";
import {
  answer, answers, bytes, Context, defined, endOf, Host, join, lifecycle, resharding, timers, upgrade,
} from "./core.js";

export { bytes, compare, fromOrdered, join, ordered, Rejection, text } from "./core.js";

/** The default number of pairs that a scan fetches per host call. */
const PAGE_PAIRS = 100;
/** The default limit on keys, which also applies to the bounds of a scan. */
const KEY_BYTES_MAX = 4096;

/** Encodes a key. Throws for null and undefined, so that a misspelled property does not address the empty key. */
function keyBytes(key) {
  if (key === undefined || key === null) throw new TypeError(`a key cannot be ${key}`);
  return bytes(key);
}

/** Where a scan continues after `key`, or null if no key can follow. */
function successor(key) {
  // A longer bound may exceed the group's limit, unless a longer key exists.
  const fits = key.length < KEY_BYTES_MAX || space.scan(key, endOf(key), 1, true)[0]?.key.length > key.length;
  return fits ? join(key, new Uint8Array(1)) : endOf(key);
}

/** Read-only access to the store. */
class StoreView {
  /** Returns the value of a key, or undefined if the key does not exist. */
  get(key) {
    return space.get(keyBytes(key)) ?? undefined;
  }

  has(key) {
    return this.get(key) !== undefined;
  }

  /** Yields `{ key, value }` in key order, from `start` (inclusive) to `end` (exclusive, or unbounded if omitted).
   * Pass `{ reverse: true }` for descending order. */
  *range(start, end, { reverse = false, page = PAGE_PAIRS } = {}) {
    let from = bytes(start);
    let to = end === undefined || end === null ? null : bytes(end);
    while (from) {
      const pairs = space.scan(from, to, page, reverse);
      yield* pairs;
      // The byte limit can cut a page short, so only an empty page ends the scan.
      if (!pairs.length) return;
      const last = pairs[pairs.length - 1].key;
      if (reverse) to = last;
      else from = successor(last);
    }
  }

  /** Yields the pairs whose keys start with `prefix`, in key order. */
  prefix(prefix, options) {
    const start = bytes(prefix);
    return this.range(start, endOf(start), options);
  }
}

/** Read-write access to the store. A command reads its own writes, which are discarded if it is rejected or traps. */
class Store extends StoreView {
  put(key, value) {
    space.put(keyBytes(key), bytes(value));
  }

  delete(key) {
    space["delete"](keyBytes(key));
  }

  /** Deletes the keys from `start` (inclusive) to `end` (exclusive, or unbounded if omitted). */
  deleteRange(start, end) {
    space.deleteRange(bytes(start), end === undefined || end === null ? null : bytes(end));
  }
}

export function storeResharding(definition) {
  return resharding(definition, () => [new Store()], stream);
}

/** Creates the exports of a store machine. See the example at the top of this file. */
export function storeMachine(definition) {
  return {
    machine: defined({
      apply: (index, ordinal, timeMs, command) =>
        answer(() => bytes(definition.apply(new Context(index, ordinal, timeMs), new Store(), command))),
      query: (request) => answer(() => bytes(definition.query(new Host(), new StoreView(), request))),
    }, definition, ["apply", "query"]),
    answers: answers(definition, () => [new Store()]),
    lifecycle: lifecycle(definition, () => [new StoreView()]),
    resharding: storeResharding(definition),
    timers: timers(definition, () => [new Store()]),
    upgrade: upgrade(definition, (from) => definition.migrate(new Store(), from)),
  };
}
