// Messages to other keys, groups and endpoints. This module requires `imports = ["outbox"]` in quorate.toml,
// and a cluster finalized at 0.4.0.

import * as outbox from "quorate:machine/outbox@0.1.0";
import { bytes, type Data, type Key } from "./core.js";

export type { Answer, Outcome } from "./core.js";

/** A command for another key or group. The command has at most 64 KiB, and the keys and the tag 4,096 bytes each. */
export interface Message {
  /** The sending routing key, which this range must own. An unsharded group can use any key, including `""`. */
  origin: Key;
  /** A group as `NAME` or `TENANT/NAME`, or `endpoint:NAME`. The message waits until its receiver exists. */
  to: string;
  /** The receiving routing key, which only a sharded receiver needs. */
  key?: Data;
  /** What the receiver's `apply` gets. */
  command: Key;
  /** Passed to `answered` with the outcome. If it is omitted or empty, no outcome is reported. */
  tag?: Data;
}

/**
 * Sends a message if and only if the current call succeeds. A group runs it at most once, and runs the messages from
 * one origin to one key in order. An endpoint can receive it repeatedly, and in any order. Throws a TypeError for a
 * missing, unknown or mistyped field. Traps outside `apply` and `fired`, if the message is invalid, and beyond 256
 * messages or 1 MiB in one call.
 */
export function send(message: Message): void {
  const { origin, to, key, command, tag, ...others } = message;
  // A misspelled `key` or `tag` would otherwise misroute the message or lose its outcome.
  for (const name in others) throw new TypeError(`a message has no field \`${name}\``);
  // The engine would trap on an invalid string without a message.
  if (typeof to !== "string" || !to.isWellFormed())
    throw new TypeError("a message's `to` must be NAME, TENANT/NAME or endpoint:NAME");
  outbox.send(required("origin", origin), to, bytes(key), required("command", command), bytes(tag));
}

function required(name: string, value: Data): Uint8Array {
  if (value === undefined || value === null) throw new TypeError(`a message needs \`${name}\``);
  return bytes(value);
}
