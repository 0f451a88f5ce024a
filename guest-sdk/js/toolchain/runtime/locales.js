// The engine has no `Intl`, and would silently ignore locales and time zones. This makes them errors.
// quorate/typed/memory-globals.ts does the same in unit tests.

import { failCall } from "./calls.js";

const REMEDY = "format and sort in the client, and use moment-timezone for time zones";
/** The languages whose letters change case by their own rules. */
const SPECIAL_CASING = /^(az|el|lt|tr)\b/i;

function refuse(feature) {
  throw new TypeError(`${feature} is not supported, because a plugin has no Intl; ${REMEDY}`);
}

/** Replaces a method with one that throws if `isRefused` is true for its arguments. */
function restrict(prototype, name, isRefused) {
  const original = prototype[name];
  /** @this {unknown} */
  function restricted(first, second, third) {
    if (isRefused(first, second, third)) refuse(`${name} with a locale or options`);
    return original.call(this, first);
  }
  Object.defineProperty(prototype, name, { value: restricted, writable: true, configurable: true });
}

const hasLocale = (locales, options) => locales !== undefined || options !== undefined;
for (const type of [Array, BigInt, Date, Number, Object.getPrototypeOf(Uint8Array)]) {
  restrict(type.prototype, "toLocaleString", hasLocale);
}
restrict(Date.prototype, "toLocaleDateString", hasLocale);
restrict(Date.prototype, "toLocaleTimeString", hasLocale);
restrict(String.prototype, "localeCompare", (_, locales, options) => hasLocale(locales, options));
for (const name of ["toLocaleLowerCase", "toLocaleUpperCase"]) {
  restrict(String.prototype, name, (locales) => SPECIAL_CASING.test(String(locales)));
}

const missingIntl = new Proxy(
  {},
  {
    get: (_, name) =>
      function (_locales, options) {
        try {
          refuse(`Intl.${String(name)}`);
        } catch (error) {
          // Packages catch this error and continue with NaN, unless the time zone is an offset.
          if (typeof options?.timeZone === "string" && !/^[+-]/.test(options.timeZone)) failCall(error);
          throw error;
        }
      },
  },
);

// bundle.js substitutes this for `Intl` where a member is used. `Intl` itself stays undefined, so that packages can
// detect its absence, or install a polyfill.
Object.defineProperty(globalThis, "$quorateIntl", { get: () => Reflect.get(globalThis, "Intl") ?? missingIntl });
