// Wraps every call from the host.
//
// Traps a call that rejects a promise or leaves a job pending. The engine never runs its job queue after the build, so no
// rejection can be handled and no continuation runs. The call would otherwise succeed with half of its work done.

import { log } from "./host.js";
import { resetCallStates } from "./state.js";

const PENDING = "a promise callback or microtask would never run; make the code synchronous";
const UNFINISHED =
  "an async function did not finish, because it reached an `await` or its parameters threw; make it synchronous";

/** The first problem of the current call. */
let problem;
/** The async functions that the current call started and that have not ended. */
let unfinished = 0;

function reject(reason) {
  problem ??= ["unhandled promise rejection:", reason];
}

/** Traps the current call when it ends, even if the plugin catches `error`. */
export function failCall(error) {
  problem ??= ["unsupported call:", error];
}

// Called by the code that instrument.js inserts.
Object.defineProperty(globalThis, "$quorateAsync", {
  value: { enter: () => unfinished++, leave: () => unfinished--, reject },
});

// `catch`, `finally` and combinators invoke `then`.
for (const [owner, name] of /** @type {const} */ ([
  [Promise.prototype, "then"],
  [globalThis, "queueMicrotask"],
  [Array, "fromAsync"],
])) {
  const original = owner[name];
  if (!original) continue;
  owner[name] = function (...values) {
    problem ??= [PENDING];
    return original.apply(this, values);
  };
}

// `Promise.reject`, `Promise.try` and `Promise.withResolvers` use the constructor too.
globalThis.Promise = Promise.prototype.constructor = new Proxy(Promise, {
  construct(original, [executor], target) {
    const observed = (resolvePromise, rejectPromise) => {
      const fail = (reason) => {
        reject(reason);
        rejectPromise(reason);
      };
      try {
        executor(resolvePromise, fail);
      } catch (thrown) {
        fail(thrown);
      }
    };
    return Reflect.construct(original, [observed], target);
  },
});

function logLines(text) {
  for (const line of text.toWellFormed().split("\n")) if (line.trim()) log("error", line);
}

function trap([message, ...reasons]) {
  globalThis.console?.error(message, ...reasons);
  logLines(String(reasons[0]?.stack ?? ""));
  // The engine converts text, bytes and errors to the error of a result. A number traps.
  throw 0;
}

/** Adds the check to a function of up to four parameters. Spreading them would cost more fuel than the check. */
function checked(call) {
  return (first, second, third, fourth) => {
    problem = undefined;
    unfinished = 0;
    resetCallStates();
    try {
      return call(first, second, third, fourth);
    } catch (thrown) {
      // The SDK logs the errors that it catches, but the engine would trap on any other without a message.
      if (thrown instanceof Error && !("payload" in thrown)) logLines(`${thrown}\n${thrown.stack}`);
      throw thrown;
    } finally {
      if (problem || unfinished) trap(problem ?? [UNFINISHED]);
    }
  };
}

function checkedVariadic(call) {
  const withList = checked((values) => call(...values));
  return (...values) => withList(values);
}

/** Adds the check to every function of an exported interface. */
export function guard(exported) {
  for (const [name, call] of Object.entries(exported)) {
    if (typeof call !== "function") continue;
    const bound = call.bind(exported);
    // Only `answered` has more than four parameters.
    Reflect.set(exported, name, name === "answered" ? checkedVariadic(bound) : checked(bound));
  }
}
