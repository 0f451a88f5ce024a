// The API shared by both kinds of machine. Import it through store.js or memory.js.

import * as identity from "quorate:machine/caller@0.1.0";
import * as eventKey from "quorate:machine/event-key@0.1.0";
import * as host from "quorate:machine/host@0.1.0";
import { getRandomBytes } from "wasi:random/random@0.2.0";

/** The number of characters that are processed at once. The engine needs about 24 bytes for each that a pattern matches. */
const CHUNK = 8192;
/** The number of an exception and its causes that are logged. */
const ERRORS_LOGGED_MAX = 5;
const ASCII = /^[\0-\x7f]*$/;

function isAscii(string) {
  if (string.length <= CHUNK) return ASCII.test(string);
  for (let i = 0; i < string.length; i += CHUNK) if (!ASCII.test(string.slice(i, i + CHUNK))) return false;
  return true;
}

/** An application-level error. Throw it to reject a request: the client receives its text or bytes. A store machine's
 * writes are discarded. A memory machine must throw before it modifies its state. */
export class Rejection extends Error {
  constructor(words) {
    const answer = bytes(words);
    super(text(answer) || "a rejection");
    this.bytes = answer;
  }
}

/** Encodes a string as UTF-8, a number or BigInt as decimal text, and null or undefined as empty bytes. Returns a
 * Uint8Array unchanged. Throws a TypeError for other values. */
export function bytes(value) {
  if (value === undefined || value === null) return new Uint8Array(0);
  if (value instanceof Uint8Array) return value;
  if (typeof value === "number" || typeof value === "bigint") value = String(value);
  if (typeof value !== "string") throw new TypeError(`expected a string or a Uint8Array, got ${kind(value)}`);
  const plain = isAscii(value) ? value : unescape(encodeURIComponent(value.toWellFormed()));
  const encoded = new Uint8Array(plain.length);
  for (let i = 0; i < plain.length; i++) encoded[i] = plain.charCodeAt(i);
  return encoded;
}

/** Returns the name of a value's built-in type, such as Array or Promise. */
function kind(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Decodes UTF-8 bytes, or returns null if they are invalid. Returns a string unchanged. */
export function text(encoded) {
  if (typeof encoded === "string") return encoded;
  let plain = "";
  for (let i = 0; i < encoded.length; i += CHUNK) {
    plain += String.fromCharCode.apply(null, encoded.subarray(i, i + CHUNK));
  }
  if (isAscii(plain)) return plain;
  try {
    return decodeURIComponent(escape(plain));
  } catch {
    return null;
  }
}

/** Concatenates byte arrays and strings into one Uint8Array. */
export function join(...parts) {
  const all = parts.map(bytes);
  const joined = new Uint8Array(all.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of all) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/** Compares in key order. Returns a negative, zero or positive number. */
export function compare(one, other) {
  const common = Math.min(one.length, other.length);
  for (let i = 0; i < common; i++) if (one[i] !== other[i]) return one[i] - other[i];
  return one.length - other.length;
}

/** The first key after all keys with this prefix, or null if there is none. */
export function endOf(prefix) {
  let length = prefix.length;
  while (length && prefix[length - 1] === 0xff) length--;
  if (!length) return null;
  const end = prefix.slice(0, length);
  end[length - 1]++;
  return end;
}

/** Encodes an integer from 0 to 2^64 - 1 as 8 big-endian bytes, so that keys sort in numeric order. */
export function ordered(number) {
  const whole = BigInt(number);
  if (BigInt.asUintN(64, whole) !== whole) throw new RangeError(`expected an integer from 0 to 2^64 - 1, got ${number}`);
  const encoded = new Uint8Array(8);
  new DataView(encoded.buffer).setBigUint64(0, whole);
  return encoded;
}

/** Decodes 8 bytes produced by `ordered` into a BigInt. */
export function fromOrdered(encoded) {
  return new DataView(encoded.buffer, encoded.byteOffset, 8).getBigUint64(0);
}

/** Formats a value for the log. */
function formatValue(value) {
  if (value instanceof Uint8Array) return text(value) ?? String(value);
  if (typeof value !== "object" || value instanceof Error) return String(value);
  try {
    return JSON.stringify(value, (_, part) => {
      // JSON cannot represent these types, and a BigInt would make `stringify` throw.
      if (typeof part === "bigint" || part instanceof Uint8Array || part instanceof Error) return formatValue(part);
      return part instanceof Map || part instanceof Set ? [...part] : part;
    });
  } catch {
    // The value has a circular reference.
    return String(value);
  }
}

/** Writes values to the node's log as one line. */
export function log(level, ...values) {
  host.log(level, values.map(formatValue).join(" ").toWellFormed());
}

/** Host functions that are available in every call. */
export class Host {
  /** Returns the group as `{ id, name }`. The name has the form TENANT/NAME. */
  group() {
    const { id, name } = host.group();
    return { id: fromU64(id), name };
  }

  /** Returns the token that sent the request as `{ tenant, name, role }`, or undefined if there is none. A token of the
   * whole cluster has no tenant. Requires `imports = ["caller"]` in quorate.toml. */
  caller() {
    const caller = identity.get();
    if (!caller) return undefined;
    const { tenant, name, role } = caller;
    return typeof tenant === "string" ? { tenant, name, role } : { name, role };
  }

  /** Returns the next pseudorandom 64-bit BigInt. It is the same on every replica, so do not use it for secrets. */
  random() {
    const randomBytes = getRandomBytes(8);
    return new DataView(randomBytes.buffer, randomBytes.byteOffset, 8).getBigUint64(0, true);
  }

  /** Writes a line to the node's log. */
  trace(line) {
    log("trace", line);
  }
  debug(line) {
    log("debug", line);
  }
  info(line) {
    log("info", line);
  }
  warn(line) {
    log("warn", line);
  }
  error(line) {
    log("error", line);
  }
}

/** The log position and host functions that are available to a command, timer or answer handler. */
export class Context extends Host {
  constructor(index, ordinal, timeMs) {
    super();
    /** The index of the log entry. */
    this.index = fromU64(index);
    /** The command's zero-based position in the entry. */
    this.ordinal = ordinal >>> 0;
    /** The log time in milliseconds since the Unix epoch. It is the same on every replica and never decreases. */
    this.timeMs = fromU64(timeMs);
  }

  /** Emits an event to the group's watchers. It is discarded if the command is rejected or traps. */
  emit(topic, payload) {
    host.emit(topic, bytes(payload));
  }

  /** Sets the routing key, of at most 4,096 bytes, of all events of this call. The last key counts, and a command's own
   * routing key takes precedence. Requires `imports = ["event-key"]` in quorate.toml. */
  setEventKey(key) {
    eventKey.set(bytes(key));
  }

  /** Schedules a call to `fired` at log time `atMs`. Replaces any timer with the same ID. */
  setTimer(id, atMs) {
    const at = Number(atMs);
    if (!(at >= 0 && at <= 2 ** 64)) throw new RangeError(`invalid timer time ${atMs}: expected Unix milliseconds`);
    host.setTimer(toTimerId(id), at);
  }

  /** Cancels a timer. Does nothing if the timer is not set. */
  cancelTimer(id) {
    host.cancelTimer(toTimerId(id));
  }
}

/** Host functions that are available in a lifecycle callback. */
export class Callback extends Host {
  /** Proposes a command. Traps unless this replica is the leader. */
  propose(command) {
    host.propose(bytes(command));
  }
}

/** Converts a u64 from the host to a number, or to a BigInt if a number cannot represent it exactly. */
function fromU64(number) {
  return Number.isSafeInteger(number) && number >= 0 ? number : BigInt.asUintN(64, BigInt(number));
}

function toTimerId(id) {
  const number = Number(id);
  if (!Number.isSafeInteger(number) || number < 0) throw new RangeError(`invalid timer ID ${id}: expected 0 to 2^53 - 1`);
  return number;
}

function rejectionBytes(rejection) {
  return rejection.bytes;
}

/** Runs a call. A Rejection becomes its error result. Any other exception is logged, and traps. */
export function answer(call, failed = rejectionBytes) {
  try {
    const result = call();
    // The result of `fired`, `load` or `migrate` is ignored, so a returned error would count as success.
    if (result instanceof Error) throw new TypeError(`an error was returned instead of thrown: ${result.message}`);
    return result;
  } catch (thrown) {
    throw failure(thrown, failed);
  }
}

/** Returns what an export must throw for an exception: the error of its result, or after logging, a value that traps. */
export function failure(thrown, failed = rejectionBytes) {
  if (thrown instanceof Rejection) return failed(thrown);
  // A set ends a cycle, and its iterator also visits the causes that are added on the way.
  const errors = new Set([thrown]);
  let prefix = thrown instanceof Error ? "" : "thrown: ";
  for (const error of errors) {
    const report = prefix + (error instanceof Error ? `${error}\n${error.stack}` : formatValue(error));
    for (const line of report.split("\n")) if (line.trim()) log("error", line);
    prefix = "caused by: ";
    const causes = error instanceof Error ? [error.cause].concat(error instanceof AggregateError ? error.errors : []) : [];
    // `using` throws this if a disposal fails too.
    if (error?.name === "SuppressedError") causes.push(error.suppressed, error.error);
    for (const cause of causes) if (cause !== undefined && errors.size < ERRORS_LOGGED_MAX) errors.add(cause);
  }
  // The engine converts text, bytes and errors to the error of a result. A number traps.
  return 0;
}

/** The functions of a definition that the host calls. */
const ENTRY_POINTS = [
  "apply", "query", "save", "load", "fired", "migrate", "leaderStart", "leaderStop", "startFollowing", "stopFollowing",
  "configurationCommitted", "error", "shutdown",
];
const AsyncFunction = (async () => {}).constructor;

/** Checks that a definition has the `needed` functions, and that all its functions are synchronous. Attaches it to
 * `machine`, so that the toolchain can compare it with quorate.toml. */
export function defined(machine, definition, needed) {
  // The toolchain recognizes these errors by the prefix `quorate:`.
  const missing = needed.find((name) => typeof definition[name] !== "function");
  if (missing) throw new Error(`quorate: the machine in machine.js has no function \`${missing}\`; define it`);
  const asyncName = ENTRY_POINTS.find((name) => definition[name] instanceof AsyncFunction);
  if (asyncName) {
    throw new Error(`quorate: \`${asyncName}\` is async, so code after an \`await\` would never run; make it synchronous`);
  }
  const generator = ENTRY_POINTS.find((name) => kind(definition[name]).endsWith("GeneratorFunction"));
  if (generator) throw new Error(`quorate: \`${generator}\` is a generator, so its body would never run; remove the \`*\``);
  return Object.defineProperty(machine, Symbol.for("quorate.definition"), { value: definition });
}

/** Adapts a definition's callbacks to the `lifecycle` interface. */
export function lifecycle(definition, state) {
  const call = (name, ...values) => {
    const callback = definition[name];
    if (callback) answer(() => callback.call(definition, new Callback(), ...state(), ...values));
  };
  return {
    leaderStart: (term) => call("leaderStart", fromU64(term)),
    leaderStop: (term) => call("leaderStop", fromU64(term)),
    startFollowing: (leader, term) => call("startFollowing", fromU64(leader), fromU64(term)),
    stopFollowing: (leader, term) => call("stopFollowing", fromU64(leader), fromU64(term)),
    configurationCommitted: (index, voters, learners) =>
      call("configurationCommitted", fromU64(index), Array.from(voters, fromU64), Array.from(learners, fromU64)),
    error: (message) => call("error", message),
    shutdown: () => call("shutdown"),
  };
}

/** Adapts a definition to the `timers` interface. */
export function timers(definition, state) {
  return {
    fired: (index, ordinal, timeMs, id) =>
      void answer(() => definition.fired(new Context(index, ordinal, timeMs), ...state(), fromU64(id))),
  };
}

/** Adapts a definition to the `answers` interface. */
export function answers(definition, state) {
  return {
    answered(index, ordinal, timeMs, origin, tag, outcome, payload) {
      const isApplied = outcome === "reply" || outcome === "long-reply";
      const received = { origin, tag, outcome, payload, isApplied, isNotApplied: !isApplied && outcome !== "unknown" };
      answer(() => definition.answered(new Context(index, ordinal, timeMs), ...state(), received));
    },
  };
}

/** Adapts a definition to the `upgrade` interface. `migrate` must call the definition's migration. */
export function upgrade(definition, migrate) {
  return {
    stateVersion: () => definition.stateVersion,
    // A migration's error is a string. The engine may pass a u32 as a negative number.
    migrate: (from) => answer(() => migrate(from >>> 0), (rejection) => rejection.message),
  };
}

/** The maximum number of bytes transferred per host call. */
const CHUNK_BYTES_MAX = 1 << 20;

export function writeAll(stream, data) {
  for (let at = 0; at < data.length; at += CHUNK_BYTES_MAX) stream.write(data.slice(at, at + CHUNK_BYTES_MAX));
}

export function readAll(stream) {
  const chunks = [];
  for (let chunk; (chunk = stream.read(CHUNK_BYTES_MAX)).length; ) chunks.push(chunk);
  return join(...chunks);
}

/** Adapts a definition to the `resharding` interface. */
export function resharding(definition, state, stream) {
  const message = (rejection) => rejection.message;
  return {
    release: (timeMs, floor, size) =>
      answer(() => {
        const { border, slice } = definition.release(new Context(0, 0, timeMs), ...state(), floor, size >>> 0) ?? {};
        if (border === undefined || slice === undefined) throw new TypeError("`release` must return { border, slice }");
        writeAll(stream, bytes(slice));
        return bytes(border);
      }, message),
    adopt: (timeMs) =>
      void answer(() => {
        const result = definition.adopt(new Context(0, 0, timeMs), ...state(), readAll(stream));
        if (kind(result).endsWith("Generator")) throw new TypeError("`adopt` is a generator; remove the `*`");
        return result;
      }, message),
  };
}

// Globals that programs expect. `console` writes to the node's log, and `Math.random` uses the host's generator.
globalThis.console ??= {
  debug: (...values) => log("debug", ...values),
  log: (...values) => log("info", ...values),
  info: (...values) => log("info", ...values),
  warn: (...values) => log("warn", ...values),
  error: (...values) => log("error", ...values),
};
Math.random = () => Number(new Host().random() >> 11n) / 2 ** 53;
