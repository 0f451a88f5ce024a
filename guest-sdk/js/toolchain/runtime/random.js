// `crypto` and `Math.random`, from the host's stream for this call. Nothing is buffered.

import { getRandomBytes } from "wasi:random/random@0.2.0";
import settings from "./settings.js";
import { building } from "./state.js";

/** The limit of the Web Crypto API. */
const RANDOM_BYTES_MAX = 65_536;
/** Raw JavaScript plugins predate `crypto`, and must still build if one of their packages uses it on import. */
const MAY_DRAW_IN_BUILD = !settings.typed && settings.source.endsWith(".js");

function draw(length) {
  if (building && !MAY_DRAW_IN_BUILD) {
    throw new Error(
      "top-level code runs during the build, so this random value would never change; draw it in a method",
    );
  }
  return getRandomBytes(length);
}

/** @type {any} */ (globalThis).crypto = {
  getRandomValues(array) {
    if (!ArrayBuffer.isView(array) || array instanceof DataView || array[Symbol.toStringTag].startsWith("Float")) {
      throw new DOMException("getRandomValues expects a typed array of integers", "TypeMismatchError");
    }
    if (array.byteLength > RANDOM_BYTES_MAX) {
      throw new DOMException(`getRandomValues fills at most ${RANDOM_BYTES_MAX} bytes`, "QuotaExceededError");
    }
    new Uint8Array(array.buffer, array.byteOffset, array.byteLength).set(draw(array.byteLength));
    return array;
  },

  randomUUID() {
    const bytes = draw(16);
    // The version and variant of RFC 9562.
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    const hex = bytes.toHex();
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
  },
};

// Replaced before any package can keep a reference to the engine's generator, which repeats in every instance.
Math.random = () => {
  const { buffer, byteOffset } = getRandomBytes(8);
  return Number(new DataView(buffer, byteOffset).getBigUint64(0, true) >> 11n) / 2 ** 53;
};
