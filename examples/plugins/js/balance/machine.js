// A shared counter, as a memory machine. See ../../README.md for its commands and queries.

import { memoryMachine, Rejection, text } from "./quorate/memory.js";

const LARGEST = 2n ** 64n - 1n;
/** The number of recent leader changes to keep. */
const LEADERS_MAX = 100;
/** The ID of the only timer. */
const RESET = 0;
const LEVELS = ["trace", "debug", "info", "warn", "error"];

function decode(bytes) {
  const found = text(bytes);
  if (found === null) throw new Rejection("commands and queries are UTF-8 text");
  return found;
}

function parseU64(word) {
  return /^[0-9]+$/.test(word) && BigInt(word) <= LARGEST ? BigInt(word) : null;
}

function number(word) {
  const found = parseU64(word);
  if (found === null) throw new Rejection(`not a whole number from 0 to ${LARGEST}: ${word}`);
  return found;
}

export const { machine, snapshot, lifecycle, timers, upgrade } = memoryMachine({
  // The state: the value, and the term and log index of each leader change.
  value: 0n,
  leaders: /** @type {[bigint, number | bigint][]} */ ([]),

  apply(context, command) {
    const line = decode(command);
    const sayMatch = /^say ([^ ]+) (.*)$/s.exec(line);
    if (sayMatch) {
      const [, level, words] = sayMatch;
      if (!LEVELS.includes(level)) throw new Rejection(`unknown level \`${level}\``);
      context[level](words);
      return "ok";
    }
    if (line.startsWith("print ")) {
      console.log(line.slice("print ".length));
      return "ok";
    }
    if (line.startsWith("warn ")) {
      console.warn(line.slice("warn ".length));
      return "ok";
    }
    const [verb, word, ...more] = line.split(/[ \t\n\r\f]+/).filter((word) => word);
    const hasOneArgument = word !== undefined && !more.length;
    switch (true) {
      case verb === "add" && hasOneArgument:
        return this.change(context, verb, this.value + number(word), number(word));
      case verb === "subtract" && hasOneArgument:
        return this.change(context, verb, this.value - number(word), number(word));
      case verb === "note-leader" && hasOneArgument:
        this.note(number(word), context.index);
        return "ok";
      case verb === "reset-at" && hasOneArgument:
        context.setTimer(RESET, number(word));
        return "ok";
      case verb === "keep" && !word:
        context.cancelTimer(RESET);
        return "ok";
      case verb === "now" && !word:
        return Date.now();
      // JavaScript has no built-in source of system entropy.
      case verb === "entropy" && !word:
      case verb === "draw" && !word:
        return context.random();
      case verb === "where" && !word:
        return `${context.index} ${context.ordinal} ${context.timeMs}`;
      case verb === "trap" && !word:
        throw new Error("the `trap` command always traps");
      default:
        throw new Rejection(`unknown command \`${line}\``);
    }
  },

  query(host, request) {
    const line = decode(request);
    switch (line) {
      case "get":
        return this.value;
      case "leaders":
        return this.leaders.map(([term, index]) => `term ${term} at index ${index}`).join("\n");
      case "group": {
        const { id, name } = host.group();
        return `${id} ${name}`;
      }
      default:
        throw new Rejection(`unknown query \`${line}\``);
    }
  },

  change(context, verb, changed, amount) {
    if (changed < 0n || changed > LARGEST) {
      throw new Rejection(`cannot ${verb} ${amount}: the value is ${this.value} and must stay from 0 to ${LARGEST}`);
    }
    this.value = changed;
    context.emit("changed", this.value);
    return this.value;
  },

  // Records a leader change. A term has only one leader, so duplicates are ignored.
  note(term, index) {
    if (this.leaders.some(([known]) => known === term)) return;
    this.leaders.push([term, index]);
    if (this.leaders.length > LEADERS_MAX) this.leaders.shift();
  },

  fired(context) {
    context.emit("reset", this.value);
    this.value = 0n;
  },

  save() {
    return `balance 1\nvalue ${this.value}\n` + this.leaders.map(([term, index]) => `leader ${term} ${index}\n`).join("");
  },

  load(saved) {
    const [format, value, ...lines] = (text(saved) ?? "").split("\n");
    const found = /^value ([0-9]+)$/.exec(value ?? "");
    if (format !== "balance 1" || !found) throw new Rejection("not a balance snapshot in format 1");
    this.value = BigInt(found[1]);
    this.leaders = lines.filter((line) => line).map((line) => {
      const leader = /^leader ([0-9]+) ([0-9]+)$/.exec(line);
      if (!leader) throw new Rejection("invalid leader record");
      return [BigInt(leader[1]), BigInt(leader[2])];
    });
  },

  stateVersion: 1,

  // State version 0 contained only the value.
  migrate(saved, from) {
    if (from !== 0) throw new Rejection(`unknown state version ${from}`);
    const value = parseU64(text(saved) ?? "");
    if (value === null) throw new Rejection("invalid state for version 0");
    this.value = value;
  },

  // Only this replica gets the callback, so it proposes a command to record the change on all replicas.
  leaderStart(callback, term) {
    callback.info(`became leader in term ${term}`);
    callback.propose(`note-leader ${term}`);
  },
});
