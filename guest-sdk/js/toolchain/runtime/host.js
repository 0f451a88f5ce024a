// The interface `host` as the bundle sees it.

import host from "quorate:machine/host@0.1.0";
import settings from "./settings.js";
import { translator } from "./stack.js";
import { building } from "./state.js";

export * from "quorate:machine/host@0.1.0";
export default { ...host, log, emit };

/** A line of a stack trace that every call has. */
const WRAPPER_FRAME = /^ +at \S+ \(\/calls\.js:[\d:]+\)$/;
const translate = translator(settings.lines);

/** Stack traces are translated here, so that errors that are never logged cost no extra fuel. */
export function log(level, message) {
  // The build has no log, and a package that prints a warning on import must not fail it.
  if (building) return;
  if (message[0] === " " && WRAPPER_FRAME.test(message)) return;
  host.log(level, translate(message));
}

/** The engine would trap on an invalid topic without a message. */
export function emit(topic, payload) {
  if (typeof topic !== "string" || !topic.isWellFormed())
    throw new TypeError("an event's topic must be a well-formed string");
  host.emit(topic, payload);
}
