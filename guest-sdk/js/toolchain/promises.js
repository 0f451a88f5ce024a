// Traps a call that rejects a promise or leaves a job pending. The engine never runs its job queue after the build, so no
// rejection can be handled and no continuation runs. The call would otherwise succeed with half of its work done.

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

// Called by the code that instrument.cjs inserts.
Object.defineProperty(globalThis, "$quorateAsync", {
  value: { enter: () => unfinished++, leave: () => unfinished--, reject },
});

// `catch`, `finally`, `Promise.all` and the other combinators call `then`.
for (const [owner, name] of [[Promise.prototype, "then"], [globalThis, "queueMicrotask"], [Array, "fromAsync"]]) {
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

function trap([message, ...reasons]) {
  globalThis.console?.error(message, ...reasons);
  for (const line of String(reasons[0]?.stack ?? "").split("\n")) if (line.trim()) globalThis.console?.error(line);
  // The engine converts text, bytes and errors to the error of a result. A number traps.
  throw 0;
}

/** Adds the check to every function of an exported interface. */
export function guard(exported) {
  for (const [name, call] of Object.entries(exported)) {
    if (typeof call !== "function") continue;
    Reflect.set(exported, name, function (...values) {
      problem = undefined;
      unfinished = 0;
      try {
        return call.apply(this, values);
      } finally {
        if (problem || unfinished) trap(problem ?? [UNFINISHED]);
      }
    });
  }
}
