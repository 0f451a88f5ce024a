/** Rejections quote the request, and must still fit in a reply. */
const EXCERPT_CHARACTERS_MAX = 1024;

/** An application-level error, which undoes the call. `ctx.reject` throws it, and so does the test harness. */
export class Rejection extends Error {
  override readonly name = "Rejection";

  constructor(
    readonly code: string,
    message: string,
    readonly data?: unknown,
  ) {
    super(message);
  }
}

/** A value does not fit its schema. */
export class Mismatch extends Error {
  constructor(
    reason: string,
    readonly path: PropertyKey[] = [],
  ) {
    super(reason);
  }

  /** The path, as in `seats[2].row`. */
  get field(): string {
    const steps = this.path.map((key, at) => (typeof key === "number" ? `[${key}]` : (at ? "." : "") + String(key)));
    return excerpt(steps.join(""));
  }

  override toString(): string {
    return (this.path.length ? `${this.field}: ` : "") + excerpt(this.message);
  }
}

export function excerpt(text: string): string {
  return text.slice(0, EXCERPT_CHARACTERS_MAX).toWellFormed();
}

export function expected(what: string): never {
  throw new Mismatch(`expected ${what}`);
}

/** Prepends `key` to the path of a mismatch. Paths are built while unwinding, so valid values do not pay for them. */
export function within(key: PropertyKey, error: unknown): unknown {
  if (error instanceof Mismatch) error.path.unshift(key);
  return error;
}

/** Turns a mismatch that the client caused into a rejection. */
export function invalidArguments(error: unknown): unknown {
  return error instanceof Mismatch ? new Rejection("INVALID_ARGUMENTS", String(error), { field: error.field }) : error;
}

/** Turns a mismatch that the plugin caused into an error that traps. */
export function invalid(subject: string, error: unknown): unknown {
  return error instanceof Mismatch ? new TypeError(`invalid ${subject}: ${String(error)}`) : error;
}

/** A mistake in the plugin's definition. The toolchain recognizes the prefix, and omits the stack trace. */
export function definitionError(message: string): Error {
  return new Error(`quorate: ${message}`);
}

/** Throws unless `run` is a function that finishes before it returns. */
export function requireSynchronous(run: unknown, subject: string): void {
  if (Object.prototype.toString.call(run) !== "[object Function]") {
    throw new Error(`${subject} must be a synchronous function, because a plugin has no event loop`);
  }
}
