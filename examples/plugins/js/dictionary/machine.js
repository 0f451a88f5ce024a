// An ordered key-value store, as a store machine. See ../../README.md for its commands and queries.

import { fromOrdered, join, ordered, Rejection, storeMachine, text } from "./quorate/store.js";

const KEY_BYTES_MAX = 1024;
const LARGEST = 2n ** 64n - 1n;
const SPACE = 0x20;
/** The ID of the only timer. */
const EXPIRY = 0;
/** One firing must stay within the limits of a command. The next firing continues. */
const KEYS_PER_FIRING_MAX = 100;
/** Store layout: `k` + key holds a value, and `e` + time + key is an entry in the expiry index. */
const ENTRY = "k";
const EXPIRING = "e";
/** State version 0 stored values under `v` + key. */
const ENTRY_0 = "v";

const entry = (key) => join(ENTRY, key);
/** Returns the end key of a range. `-` means unbounded. */
const endOf = (word) => (text(word) === "-" ? "l" : entry(word));

/** Splits at the first space. */
function cut(line) {
  const space = line.indexOf(SPACE);
  return space < 0 ? [line, new Uint8Array(0)] : [line.subarray(0, space), line.subarray(space + 1)];
}

function words(line) {
  const found = [];
  for (let rest = line; rest.length; ) {
    const [word, after] = cut(rest);
    found.push(word);
    rest = after;
  }
  return found;
}

function number(word) {
  const digits = text(word) ?? "";
  return /^[0-9]+$/.test(digits) && BigInt(digits) <= LARGEST ? BigInt(digits) : null;
}

/** Sets the timer for the earliest expiry. */
function setTimer(context, store) {
  for (const { key } of store.prefix(EXPIRING, { page: 1 })) {
    context.setTimer(EXPIRY, fromOrdered(key.subarray(1)));
    return;
  }
}

function put(context, store, key, value) {
  store.put(entry(key), value);
  context.emit("put", key);
  return "ok";
}

function scan(store, /** @type {Uint8Array[]} */ [start, end, limit], reverse) {
  const maxCount = number(limit);
  if (maxCount === null) throw new Rejection(join("not a number: ", limit));
  const parts = [];
  let count = 0n;
  for (const { key, value } of store.range(entry(start), endOf(end), { reverse })) {
    if (count++ >= maxCount) break;
    if (parts.length) parts.push("\n");
    parts.push(key.subarray(1), " ", value);
  }
  return join(...parts);
}

export const { machine, lifecycle, timers, upgrade } = storeMachine({
  apply(context, store, command) {
    const [first, rest] = cut(command);
    const verb = text(first);
    const args = words(rest);
    if (verb === "trap" && !args.length) throw new Error("the `trap` command always traps");
    if (verb === "delete-range" && args.length === 2) {
      store.deleteRange(entry(args[0]), endOf(args[1]));
      return "ok";
    }
    const [key, value] = cut(rest);
    if (key.length < 1 || key.length > KEY_BYTES_MAX) throw new Rejection(`a key has 1 to ${KEY_BYTES_MAX} bytes`);
    switch (verb) {
      case "put":
        return put(context, store, key, value);
      case "create":
        if (store.has(entry(key))) throw new Rejection(join(key, " has a value"));
        return put(context, store, key, value);
      case "swap": {
        const before = store.get(entry(key));
        put(context, store, key, value);
        return before;
      }
      case "delete":
        store.delete(entry(key));
        context.emit("delete", key);
        return "ok";
      case "expire": {
        const timeMs = number(value);
        if (timeMs === null) throw new Rejection(join("not a time: ", value));
        if (!store.has(entry(key))) throw new Rejection(join(key, " has no value"));
        // Setting a timer that is already due would postpone it, so only ever move it to an earlier time.
        const [first] = store.prefix(EXPIRING, { page: 1 });
        const firstMs = first ? fromOrdered(first.key.subarray(1)) : Infinity;
        if (timeMs < firstMs && context.timeMs < firstMs) context.setTimer(EXPIRY, timeMs);
        store.put(join(EXPIRING, ordered(timeMs), key), "");
        return "ok";
      }
      default:
        throw new Rejection(join("unknown command ", first));
    }
  },

  query(host, store, request) {
    const [first, rest] = cut(request);
    const verb = text(first);
    const args = words(rest);
    if (verb === "get" && args.length === 1) {
      const value = store.get(entry(args[0]));
      if (!value) throw new Rejection(join(args[0], " has no value"));
      return value;
    }
    if (verb === "scan" && args.length === 3) return scan(store, args, false);
    if (verb === "reverse-scan" && args.length === 3) return scan(store, args, true);
    if (verb === "count" && !args.length) {
      let count = 0;
      for (const _ of store.prefix(ENTRY)) count++;
      return count;
    }
    throw new Rejection(join("unknown query ", first));
  },

  fired(context, store) {
    const end = join(EXPIRING, ordered(context.timeMs + 1));
    for (const { key: stored } of store.range(EXPIRING, end).take(KEYS_PER_FIRING_MAX)) {
      const key = stored.subarray(9);
      store.delete(stored);
      store.delete(entry(key));
      context.emit("expired", key);
    }
    setTimer(context, store);
  },

  stateVersion: 1,

  migrate(store, from) {
    if (from !== 0) throw new Rejection(`unknown state version ${from}`);
    for (const { key, value } of store.prefix(ENTRY_0)) {
      store.delete(key);
      store.put(entry(key.subarray(1)), value);
    }
  },

  leaderStart(callback, store, term) {
    callback.info(`became leader in term ${term}`);
  },

  leaderStop(callback, store, term) {
    callback.info(`stopped leading in term ${term}`);
  },

  startFollowing(callback, store, leader, term) {
    callback.info(`started following ${leader} in term ${term}`);
  },

  stopFollowing(callback, store, leader, term) {
    callback.info(`stopped following ${leader} in term ${term}`);
  },

  configurationCommitted(callback, store, index, voters, learners) {
    const list = (numbers) => numbers.map((number) => ` ${number}`).join("");
    callback.info(`members at ${index}: voters${list(voters)}, learners${list(learners)}`);
  },

  error(callback, store, message) {
    callback.warn(`stopped: ${message}`);
  },

  shutdown(callback) {
    callback.info("shutting down");
  },
});
