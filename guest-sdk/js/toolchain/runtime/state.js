// Separates the build from calls, and one call from the next.

/** The engine does not count large allocations. */
const BALLAST_BLOCK_BYTES = 480;
/** A threshold beyond this many blocks is far enough away. */
const BALLAST_BLOCKS_MAX = 2048;

/** True while top-level code runs. Its results become part of the component. */
export let building = true;

const callStates = [];

// Returns an object that is emptied before each call. bundle.js substitutes it for the state of packages.
Object.defineProperty(globalThis, "$quorateCallState", {
  value() {
    callStates.push({});
    return callStates.at(-1);
  },
});

// The engine's version counts from a moment during the build, which would differ between builds.
Object.assign(globalThis, { performance: { now: () => Date.now(), timeOrigin: 0 } });

export function resetCallStates() {
  for (let i = 0; i < callStates.length; i++) for (const key in callStates[i]) callStates[i][key] = undefined;
}

export function finishBuild() {
  building = false;
  createBuiltIns();
  postponeCollection();
}

/** The engine creates each built-in function on first use. Every fresh instance would otherwise pay for that again. */
function createBuiltIns() {
  for (const owner of [Array, Date, JSON, Map, Math, Number, Object, Reflect, RegExp, Set, String, Uint8Array]) {
    Object.getOwnPropertyDescriptors(owner);
    if (owner.prototype) Object.getOwnPropertyDescriptors(owner.prototype);
  }
  Object.getOwnPropertyDescriptors(globalThis);
}

/**
 * The engine collects cycles whenever its heap has grown by half. If the snapshot were just below that threshold, every
 * fresh instance would pay for a collection. Only crossing the threshold resets it, so this allocates until then.
 */
function postponeCollection() {
  const witness = new WeakRef(cycle());
  const ballast = [];
  while (witness.deref() && ballast.length < BALLAST_BLOCKS_MAX) ballast.push(new ArrayBuffer(BALLAST_BLOCK_BYTES));
}

function cycle() {
  const object = {};
  object.self = object;
  return object;
}
