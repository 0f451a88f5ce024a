// Messages to other keys and groups of the same tenant. This module requires `imports = ["outbox"]` in quorate.toml,
// and a cluster finalized at 0.4.0.

import * as outbox from "quorate:machine/outbox@0.1.0";
import { bytes, type Data, type Key } from "./core.js";

export type { Answer, Outcome } from "./core.js";

/** A command for another key or group. The command has at most 64 KiB, and the keys and the tag 4,096 bytes each. */
export interface Message {
  /** The sending routing key, which this range must own. An unsharded group can use any key, including `""`. */
  origin: Key;
  /** The receiving group's name, without its tenant. The message waits until a group has this name. */
  to: string;
  /** The receiving routing key, which only a sharded receiver needs. */
  key?: Data;
  /** What the receiver's `apply` gets. */
  command: Key;
  /** Passed to `answered` with the outcome. If it is omitted or empty, no outcome is reported. */
  tag?: Data;
}

/**
 * Sends a message if and only if the current call succeeds. It runs at most once, and messages from one origin to one
 * key run in order. Throws a TypeError for a missing, unknown or mistyped field. Traps outside `apply` and `fired`, if
 * the message is invalid, and beyond 256 messages or 1 MiB in one call.
 */
export function send(message: Message): void {
  const { origin, to, key, command, tag, ...others } = message;
  // A misspelled `key` or `tag` would otherwise misroute the message or lose its outcome.
  for (const name in others) throw new TypeError(`a message has no field \`${name}\``);
  // The engine would trap on an invalid string without a message.
  if (typeof to !== "string" || !to.isWellFormed()) throw new TypeError("a message's `to` must be a group's name");
  outbox.send(required("origin", origin), to, bytes(key), required("command", command), bytes(tag));
}

function required(name: string, value: Data): Uint8Array {
  if (value === undefined || value === null) throw new TypeError(`a message needs \`${name}\``);
  return bytes(value);
}
