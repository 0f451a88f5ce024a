// Connects a definition to the host. Only the toolchain imports this module. It adds `store-text` to the plugin's
// imports if this file imports it.

import * as eventKey from "quorate:machine/event-key@0.1.0";
import * as host from "quorate:machine/host@0.1.0";
import * as outbox from "quorate:machine/outbox@0.1.0";
import * as range from "quorate:machine/range@0.1.0";
import * as store from "quorate:machine/store@0.1.0";
import * as text from "quorate:machine/store-text@0.1.0";
import * as user from "quorate:machine/user@0.1.0";
import { answer, failure, Host, log } from "../core.js";
import { owns, routingKey } from "../ranges.ts";
import { Rejection } from "./errors.ts";
import { encodeAnswer, type RawOutcome } from "./outcomes.ts";
import { compile } from "./plugin.ts";
import { resharding } from "./resharding.ts";
import { Runtime } from "./runtime.ts";

/** Returns the component's exports. Throws if the definition has a mistake. */
export function component(definition: unknown) {
  const raw = new Host();
  const runtime = new Runtime(compile(definition), {
    store,
    text,
    range: { owns, positionOf: range.position, routingKey },
    emit: host.emit,
    send: outbox.send,
    setEventKey: eventKey.set,
    setTimer: host.setTimer,
    log: (level, values) => log(level, ...values),
    caller: () => raw.caller(),
    claims: user.claims,
    group: () => raw.group(),
    random: () => raw.random(),
  });

  /** Returns what an export must throw for an exception. */
  function thrownFor(error: unknown): unknown {
    if (!(error instanceof Rejection)) return failure(error);
    try {
      return runtime.encodeRejection(error);
    } catch (invalidRejection) {
      return failure(invalidRejection);
    }
  }

  // Each export has its own `try`, because passing a closure to a shared one would cost fuel in every call.
  return {
    answers: {
      answered(
        index: number,
        ordinal: number,
        timeMs: number,
        origin: Uint8Array,
        tag: Uint8Array,
        outcome: RawOutcome,
        payload: Uint8Array,
      ): void {
        try {
          runtime.answered({ index, ordinal, timeMs }, origin, encodeAnswer(tag, outcome, payload));
        } catch (error) {
          throw thrownFor(error);
        }
      },
    },
    machine: {
      apply(index: number, ordinal: number, timeMs: number, command: Uint8Array): Uint8Array {
        try {
          return runtime.call(command, { index, ordinal, timeMs });
        } catch (error) {
          throw thrownFor(error);
        }
      },
      query(request: Uint8Array): Uint8Array {
        try {
          return runtime.call(request);
        } catch (error) {
          throw thrownFor(error);
        }
      },
    },
    resharding: resharding(runtime),
    timers: {
      fired(index: number, ordinal: number, timeMs: number, id: number): void {
        try {
          runtime.fired(id, { index, ordinal, timeMs });
        } catch (error) {
          throw thrownFor(error);
        }
      },
    },
    upgrade: {
      stateVersion: () => runtime.plugin.stateVersion,
      // The engine passes a u32 as a signed number.
      migrate: (from: number) => answer(() => runtime.migrate(from >>> 0)),
    },
  };
}
