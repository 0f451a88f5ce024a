// Sends messages and records their answers. ../../relay.toml describes the protocol.

import { send } from "./quorate/messages.ts";
import { join, Rejection, storeMachine, text } from "./quorate/store.js";

/** @param {string | null} word */
function failIfAsked(word) {
  if (word === "trap") throw new Error("as asked");
  if (word === "reject") throw new Rejection("as asked");
}

export const { machine, answers } = storeMachine({
  apply(context, store, words) {
    const [origin, to, command, key, tag] = text(words)?.split(" ") ?? [];
    if (!command) throw new Rejection("too few words");
    send({ origin, to, key, command, tag });
    failIfAsked(command);
  },

  query: (host, store, tag) => store.get(tag),

  answered(context, store, { origin, tag, outcome, payload, isApplied, isNotApplied }) {
    store.put(tag, join(origin, ` ${outcome} applied=${+isApplied} not-applied=${+isNotApplied}:`, payload));
    context.emit("answered", `${context.index} ${context.ordinal} ${context.timeMs}`);
    failIfAsked(text(payload));
  },
});
