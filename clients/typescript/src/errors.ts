// None of these classes extends another, so that handling one result never swallows a different one.

/** The call failed. A command that throws this error was not applied, and will not be. */
export class QuorateError extends Error {
  override readonly name = "QuorateError";

  constructor(
    /** A stable code, such as `GROUP_NOT_FOUND`. */
    readonly reason: string,
    message: string,
    /** The likely cause, as text for people. */
    override readonly cause: string,
    /** The suggested remedy, as text for people. */
    readonly remedy: string,
    /** Details that depend on the reason, such as `retry_after_ms`. */
    readonly metadata: Readonly<Record<string, string | undefined>> = {},
  ) {
    super(`${reason}: ${message}`);
  }
}

/** The command may have been applied, or may be applied later. Submit it again only with the same idempotency key. */
export class OutcomeUnknownError extends Error {
  override readonly name = "OutcomeUnknownError";

  /** @param cause The last failure, or the reason for the cancellation. */
  constructor(cause: unknown) {
    super(`the command may or may not have been applied (${describe(cause)})`, { cause });
  }
}

/** The plugin rejected the command or query. The state is unchanged. */
export class RejectionError extends Error {
  override readonly name = "RejectionError";

  constructor(
    /** The plugin's reason. `message` holds it as text. */
    readonly payload: Uint8Array,
    /** The log index of the command, or of the state that the query read. */
    readonly index: bigint,
    /** Whether this is the stored result of an earlier attempt. */
    readonly repeated: boolean,
  ) {
    super(new TextDecoder().decode(payload));
  }
}

/** The plugin crashed or exceeded a limit. The state is unchanged. */
export class TrapError extends Error {
  override readonly name = "TrapError";

  constructor(
    /** The kind of trap, such as `out_of_fuel`. */
    readonly kind: string,
    message: string,
    /** The log index of the command, or of the state that the query read. */
    readonly index: bigint,
    /** Whether this is the stored result of an earlier attempt. */
    readonly repeated: boolean,
  ) {
    super(`${kind}: ${message}`);
  }
}

/** Returns the innermost message, because `fetch` wraps the informative one. */
export function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const inner: unknown = error instanceof AggregateError ? error.errors[0] : error.cause;
  return inner instanceof Error ? describe(inner) : error.message;
}

/** Returns the reason of a `QuorateError`, and the empty string for anything else. */
export function reasonOf(error: unknown): string {
  return error instanceof QuorateError ? error.reason : "";
}

export function invalid(message: string, remedy: string, reason = "INVALID_ARGUMENT"): QuorateError {
  return new QuorateError(reason, message, "the client cannot send this request", remedy);
}

export function unreachable(origin: string, error: unknown): QuorateError {
  return new QuorateError(
    "UNREACHABLE",
    `no valid response from ${origin}: ${describe(error)}`,
    "the node is down, the connection failed, or the address does not lead to a trusted node",
    "check the address and the TLS settings; for a web page, also check `http.origins` on the node",
  );
}

export function timedOut(timeoutMs: number): QuorateError {
  return new QuorateError(
    "DEADLINE_EXCEEDED",
    `no result within ${timeoutMs} ms`,
    "the nodes are overloaded or unreachable",
    "check the cluster with `quorate node list`, or raise `timeoutMs`",
  );
}
