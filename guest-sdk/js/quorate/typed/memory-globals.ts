// Makes the globals of a test runner behave like those of the engine: the log time, UTC, and no locales. The toolchain's
// runtime/locales.js has the same rules.

type Method = (this: never, ...args: unknown[]) => unknown;
type Replacement = [owner: object, name: string, value: unknown];

const REMEDY = "format and sort in the client, and use moment-timezone for time zones";
/** The languages whose letters change case by their own rules. */
const SPECIAL_CASING = /^(az|el|lt|tr)\b/i;
const HOURS_PER_CLOCK = 12;
const { process, console } = globalThis as {
  process?: { env: Record<string, string | undefined> };
  console?: { warn(text: string): void };
};

function unsupported(feature: string): TypeError {
  return new TypeError(`${feature} is not supported, because a plugin has no Intl; ${REMEDY}`);
}

const hasLocale = (locales: unknown, options: unknown) => locales !== undefined || options !== undefined;
const hasSpecialCasing = (locales: unknown) => SPECIAL_CASING.test(String(locales));

function restricted(owner: object, name: string, isRefused: (...args: unknown[]) => boolean, run: Method): Replacement {
  function method(this: never, ...args: unknown[]): unknown {
    if (isRefused(...args)) throw unsupported(`${name} with a locale or options`);
    return run.apply(this, args);
  }
  return [owner, name, method];
}

const digits = (value: number, count = 2) => (value < 0 ? "-" : "") + String(Math.abs(value)).padStart(count, "0");

function day(date: Date): string {
  return `${digits(date.getUTCMonth() + 1)}/${digits(date.getUTCDate())}/${digits(date.getUTCFullYear(), 4)}`;
}

function clock(date: Date): string {
  const hours = date.getUTCHours();
  const parts = [hours % HOURS_PER_CLOCK || HOURS_PER_CLOCK, date.getUTCMinutes(), date.getUTCSeconds()];
  return `${parts.map((part) => digits(part)).join(":")} ${hours < HOURS_PER_CLOCK ? "AM" : "PM"}`;
}

function dateFormat(name: string, format: (date: Date) => string): Replacement {
  return restricted(Date.prototype, name, hasLocale, function (this: Date) {
    return Number.isNaN(this.getTime()) ? "Invalid Date" : format(this);
  });
}

function withoutZoneName(name: string): Replacement {
  const original = Reflect.get(Date.prototype, name) as (this: Date) => string;
  function method(this: Date): string {
    return original.call(this).replace(/ \(.*/, "");
  }
  return [Date.prototype, name, method];
}

/** By code points, which UTF-16 units do not sort like. */
function compare(this: string, other: unknown): number {
  const points = (text: unknown) => Array.from(String(text).normalize(), (character) => character.codePointAt(0) ?? 0);
  const [left, right] = [points(this), points(other)];
  const at = left.findIndex((point, index) => point !== right[index]);
  return Math.sign(at < 0 ? left.length - right.length : (left[at] ?? 0) - (right[at] ?? -1));
}

function inherited(owner: object, name: string): Method {
  return Reflect.get(owner, name) as Method;
}

const LOCALE_METHODS: Replacement[] = [
  dateFormat("toLocaleString", (date) => `${day(date)}, ${clock(date)}`),
  dateFormat("toLocaleDateString", day),
  dateFormat("toLocaleTimeString", clock),
  withoutZoneName("toString"),
  withoutZoneName("toTimeString"),
  ...[Number.prototype, BigInt.prototype].map((owner) =>
    restricted(owner, "toLocaleString", hasLocale, inherited(owner, "toString")),
  ),
  ...[Array.prototype, Object.getPrototypeOf(Uint8Array.prototype) as object].map((owner) =>
    restricted(owner, "toLocaleString", hasLocale, inherited(owner, "toLocaleString")),
  ),
  restricted(String.prototype, "localeCompare", (_, locales, options) => hasLocale(locales, options), compare),
  restricted(String.prototype, "toLocaleLowerCase", hasSpecialCasing, inherited(String.prototype, "toLowerCase")),
  restricted(String.prototype, "toLocaleUpperCase", hasSpecialCasing, inherited(String.prototype, "toUpperCase")),
];

/** `fail` gets the errors that fail a call even if they are caught. */
function missingIntl(fail: (error: Error) => void): object {
  const member = (name: string) =>
    function (_locales: unknown, options?: { timeZone?: unknown }): never {
      const error = unsupported(`Intl.${name}`);
      if (typeof options?.timeZone === "string" && !/^[+-]/.test(options.timeZone)) fail(error);
      throw error;
    };
  return new Proxy({}, { get: (_, name) => member(String(name)) });
}

function dateAt(timeMs: number): DateConstructor {
  return new Proxy(Date, {
    apply: (target) => new target(timeMs).toString(),
    construct: (target, args, derived) => Reflect.construct(target, args.length ? args : [timeMs], derived) as Date,
    get: (target, name): unknown => (name === "now" ? () => timeMs : Reflect.get(target, name)),
  });
}

/** Returns the function that undoes the replacement. */
function replace([owner, name, value]: Replacement): () => void {
  const original = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { value, writable: true, configurable: true });
  return () => {
    if (original) Object.defineProperty(owner, name, original);
    else Reflect.deleteProperty(owner, name);
  };
}

/** Zones such as London agree with UTC only in winter, and others only since some year. */
const isUtc = () => ["1800-01", "2026-01", "2026-07"].every((month) => new Date(month).getTimezoneOffset() === 0);
let hasWarned = false;

/** Returns the function that restores the local time zone. */
function enterUtc(): () => void {
  if (!process || isUtc()) return () => undefined;
  const { env } = process;
  const { TZ } = env;
  env.TZ = "UTC";
  if (!hasWarned && !isUtc()) {
    hasWarned = true;
    console?.warn("plugins run in UTC, but this test runner cannot change its time zone; start it with TZ=UTC");
  }
  return () => {
    if (TZ === undefined) delete env.TZ;
    else env.TZ = TZ;
  };
}

/** Runs a call of the plugin at a log time. */
export function withEngineGlobals<T>(timeMs: number, call: () => T): T {
  const failures: Error[] = [];
  const globals: Replacement[] = [
    [globalThis, "Date", dateAt(timeMs)],
    [globalThis, "Intl", missingIntl((error) => failures.push(error))],
    [globalThis, "Temporal", undefined],
  ];
  const undoers = [enterUtc(), ...[...globals, ...LOCALE_METHODS].map(replace)];
  try {
    const result = call();
    if (failures[0]) throw failures[0];
    return result;
  } catch (error) {
    throw failures[0] ?? error;
  } finally {
    for (const undo of undoers) undo();
  }
}
