// A memory machine keeps its state in its own object, and implements `save` and `load`.
//
//     import { memoryMachine, text } from "./quorate/memory.js";
//
//     export const { machine, snapshot } = memoryMachine({
//       sum: 0n,
//       apply(context, command) {
//         this.sum += BigInt(text(command));
//         return this.sum;
//       },
//       query(host, request) {
//         return this.sum;
//       },
//       save() {
//         return String(this.sum);
//       },
//       load(saved) {
//         this.sum = BigInt(text(saved));
//       },
//     });
//
// Commands and queries arrive as Uint8Array. Outputs can also be strings. `apply` and `query` return the reply, or
// throw a Rejection to reject the request. A rejection must leave the state unchanged, so validate before you modify.
// Any other exception fails the command with TRAPPED, leaves the state unchanged, and is written to the node's log.
//
// `save` returns the whole state, and must return the same bytes on every replica. `load` receives those bytes on a
// fresh instance.
//
// Timers: define `fired(context, id)`. Callbacks: define `leaderStart(callback, term)`, `leaderStop(callback, term)`,
// `startFollowing(callback, leader, term)`, `stopFollowing(...)`, `configurationCommitted(callback, index, voters, learners)`,
// `error(callback, message)`, `shutdown(callback)`. Then export `timers` and `lifecycle` as well, and list them in quorate.toml:
// exports = ["lifecycle", "timers"].
//
// Upgrades: define `stateVersion`, starting at 1, and `migrate(saved, from)`, which is called instead of `load` with a
// snapshot of state version `from`. If it throws a Rejection, the group keeps its previous plugin version. Export
// `upgrade`, and list it in quorate.toml.
//
// Splits and merges: define `release(context, floor, size)` and `adopt(context, slice)`. Export `resharding`, and list it
// in quorate.toml.
//
// Messages: send them with messages.ts. To receive their outcomes, define `answered(context, answer)`. Export
// `answers`, and list it in quorate.toml.

import * as stream from "quorate:machine/snapshot-stream@0.1.0";
import {
  answer, answers, bytes, Context, defined, Host, lifecycle, readAll, resharding, timers, upgrade, writeAll,
} from "./core.js";

export { bytes, compare, fromOrdered, join, ordered, Rejection, text } from "./core.js";

/** Creates the exports of a memory machine. See the example at the top of this file. */
export function memoryMachine(definition) {
  // The errors of `save` and `load` are strings.
  const message = (rejection) => rejection.message;
  return {
    machine: defined({
      apply: (index, ordinal, timeMs, command) =>
        answer(() => bytes(definition.apply(new Context(index, ordinal, timeMs), command))),
      query: (request) => answer(() => bytes(definition.query(new Host(), request))),
    }, definition, ["apply", "query", "save", "load"]),
    snapshot: {
      save: () => answer(() => writeAll(stream, bytes(definition.save())), message),
      load: () => answer(() => definition.load(readAll(stream)), message),
    },
    answers: answers(definition, () => []),
    lifecycle: lifecycle(definition, () => []),
    resharding: resharding(definition, () => [], stream),
    timers: timers(definition, () => []),
    upgrade: upgrade(definition, (from) => definition.migrate(readAll(stream), from)),
  };
}
