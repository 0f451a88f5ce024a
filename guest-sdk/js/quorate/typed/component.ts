// Connects a definition to the host. Only the toolchain imports this module.

import * as eventKey from "quorate:machine/event-key@0.1.0";
import * as host from "quorate:machine/host@0.1.0";
import * as store from "quorate:machine/store@0.1.0";
import { answer, Host, log, Rejection as RawRejection } from "../core.js";
import { owns, positionOf, routingKey } from "../ranges.ts";
import { Rejection } from "./errors.ts";
import { compile } from "./plugin.ts";
import { resharding } from "./resharding.ts";
import { Runtime } from "./runtime.ts";

/** Returns the component's exports. Throws if the definition has a mistake. */
export function component(definition: unknown) {
  const raw = new Host();
  const runtime = new Runtime(compile(definition), {
    store,
    range: { owns, positionOf, routingKey },
    emit: host.emit,
    setEventKey: eventKey.set,
    setTimer: host.setTimer,
    log: (level, values) => log(level, ...values),
    caller: () => raw.caller(),
    group: () => raw.group(),
    random: () => raw.random(),
  });

  const respond = <T>(call: () => T) =>
    answer(() => {
      try {
        return call();
      } catch (error) {
        throw error instanceof Rejection ? new RawRejection(runtime.encodeRejection(error)) : error;
      }
    });

  return {
    machine: {
      apply: (index: number, ordinal: number, timeMs: number, command: Uint8Array) =>
        respond(() => runtime.call(command, { index, ordinal, timeMs })),
      query: (request: Uint8Array) => respond(() => runtime.call(request)),
    },
    resharding: resharding(runtime),
    timers: {
      fired: (index: number, ordinal: number, timeMs: number, id: number) =>
        respond(() => runtime.fired(id, { index, ordinal, timeMs })),
    },
    upgrade: {
      stateVersion: () => runtime.plugin.stateVersion,
      // The engine passes a u32 as a signed number.
      migrate: (from: number) => answer(() => runtime.migrate(from >>> 0)),
    },
  };
}
