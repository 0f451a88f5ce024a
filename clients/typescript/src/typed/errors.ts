import { describe, RejectionError } from "../errors.js";

/** A typed plugin rejected the call. The client's `isRejection` narrows `code` and `data`. */
export class TypedRejectionError<Code extends string = string, Data = unknown> extends RejectionError {
  constructor(
    raw: RejectionError,
    readonly code: Code,
    message: string,
    readonly data: Data,
  ) {
    super(raw.payload, raw.index, raw.repeated);
    this.message = message || code;
  }
}

/** A result or event does not match the client's types. A command that throws this error was applied. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";

  constructor(
    /** The bytes that the plugin sent. */
    readonly payload: Uint8Array,
    cause: unknown,
  ) {
    super(`${describe(cause)}; generate the client again for the plugin version that the group runs`, { cause });
  }
}
