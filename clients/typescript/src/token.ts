import { headerValue } from "./arguments.js";
import type { Call } from "./call.js";
import type { Signal } from "./cancellation.js";
import { describe, QuorateError } from "./errors.js";
import type { TokenSource } from "./options.js";
import { isTokenError, isTransient } from "./retry.js";
import { race, slowBackoffMs } from "./waiting.js";
import type { Operation } from "./wire.js";

const RENEWAL_DELAY_MS_MAX = 5_000;
/** A call waits for a renewal only if it then has this much time left. */
const RENEWAL_MS_MIN = 500;
/** The longest wait for the request that tries a new token, which may be slow for other reasons. */
const TRIAL_MS_MAX = 2_000;
/** One failure can be chance, so it is retried at once and not reported. */
const FAILURES_TO_SIGN_OUT = 2;

/** One invocation of the token's source. */
interface Renewal {
  readonly token: Promise<string>;
  readonly startedMs: number;
  /** `accepted` and `refused` are a node's verdicts. */
  status: "loading" | "loaded" | "accepted" | "refused";
  /** Resolves once the first request with this token has a result. */
  trial?: Promise<void>;
  endTrial?: () => void;
}

/** The token for one request. */
export interface Credentials {
  readonly token: string | undefined;
  /** Records the request's result: its error, if it has one. */
  report(error?: unknown): void;
}

const ANONYMOUS: Credentials = { token: undefined, report: () => undefined };

/**
 * Caches the token until a node refuses it. All requests share one invocation of the callback, and one backoff, which
 * grows until a node accepts a token. Meanwhile, one request tries each new token, and the others wait for its result.
 */
export class TokenCache {
  readonly #source: TokenSource | undefined;
  /** A callback that takes longer is invoked again, so that it cannot block all later calls. */
  readonly #callbackMs: number;
  #current: Renewal | undefined;
  /** The last token, if it was refused, and the groups that have refused it. */
  #refused: { token: string; groups: Set<string> } | undefined;
  /** Whether no token was accepted since the last failure or expiry. */
  #wasRefused = false;
  #failures = 0;
  #lastFailure: unknown;
  #nextRenewalMs = 0;
  /** When the newest of the invocations that have returned or thrown began. */
  #newestResultMs = -Infinity;

  constructor(source: TokenSource | undefined, callbackMs: number) {
    this.#source = source;
    this.#callbackMs = callbackMs;
  }

  get isRenewable(): boolean {
    return typeof this.#source === "function";
  }

  /** Whether the last renewals failed, or gave tokens that were refused. */
  get isSignedOut(): boolean {
    return this.#failures >= FAILURES_TO_SIGN_OUT;
  }

  /** Groups can trust different issuers. During the backoff, a refused token is therefore still tried for other groups. */
  async get(call: Call, signal: Signal, operation: Operation<unknown>): Promise<Credentials> {
    if (this.#source === undefined) return ANONYMOUS;
    for (;;) {
      if (this.#current?.status === "loading" && performance.now() - this.#current.startedMs >= this.#callbackMs) {
        this.#discard(this.#current, failed("it did not return in time"));
      }
      for (let waitMs; !this.#current && (waitMs = this.#nextRenewalMs - performance.now()) > 0;) {
        if (this.#refused && !this.#refused.groups.has(groupOf(operation))) {
          const { token, groups } = this.#refused;
          return {
            token,
            report: (error) => {
              if (isTokenError(error)) groups.add(groupOf(operation));
            },
          };
        }
        if (waitMs + RENEWAL_MS_MIN > call.remainingMs) throw this.#lastFailure;
        await race([], signal, waitMs);
      }
      const renewal = (this.#current ??= this.#renew(this.#source));
      const token = await race([renewal.token], signal);
      if (this.#wasRefused && this.isRenewable && renewal.status !== "refused") {
        if (renewal.trial) await race([renewal.trial], signal, Math.min(TRIAL_MS_MAX, call.remainingMs / 2));
        else renewal.trial = new Promise((resolve) => (renewal.endTrial = resolve));
      }
      if (renewal.status !== "refused")
        return { token, report: (error) => this.#report(renewal, token, operation, error) };
      if (this.isSignedOut) throw this.#lastFailure;
    }
  }

  #renew(source: TokenSource): Renewal {
    const renewal: Renewal = { token: load(source), startedMs: performance.now(), status: "loading" };
    this.#refused = undefined;
    const recordResult = (): void => void (this.#newestResultMs = Math.max(this.#newestResultMs, renewal.startedMs));
    renewal.token.then(
      () => {
        renewal.status = "loaded";
        recordResult();
        // A callback that is always slow would otherwise never provide a token.
        if (renewal.startedMs === this.#newestResultMs && this.#current?.status !== "accepted") this.#current = renewal;
      },
      (error: unknown) => {
        recordResult();
        this.#discard(renewal, error);
      },
    );
    return renewal;
  }

  #report(renewal: Renewal, token: string, operation: Operation<unknown>, error: unknown): void {
    renewal.endTrial?.();
    if (isTokenError(error)) {
      if (this.#current === renewal) this.#refused = { token, groups: new Set([groupOf(operation)]) };
      this.#discard(renewal, error);
      renewal.status = "refused";
    } else if (renewal.status !== "refused" && !isTransient(error)) {
      // This also adopts the token of a slow callback.
      renewal.status = "accepted";
      if (this.#current?.status !== "accepted") this.#current = renewal;
      this.#wasRefused = false;
      this.#failures = this.#nextRenewalMs = 0;
    }
  }

  #discard(renewal: Renewal, error: unknown): void {
    if (this.#current !== renewal) return;
    this.#current = undefined;
    this.#wasRefused = true;
    // A token that has worked has merely expired.
    if (renewal.status === "accepted") return;
    this.#lastFailure = error;
    const excess = ++this.#failures - FAILURES_TO_SIGN_OUT;
    if (excess >= 0 && this.isRenewable) {
      this.#nextRenewalMs = performance.now() + slowBackoffMs(excess, RENEWAL_DELAY_MS_MAX);
    }
  }
}

/** Returns the group in an operation's path, without its range. All other operations count as one group. */
function groupOf({ path }: Operation<unknown>): string {
  return /^\/v1\/groups\/([^/]+\/[^/:]+)/.exec(path)?.[1] ?? "";
}

function failed(cause: string, metadata = {}): QuorateError {
  return new QuorateError("TOKEN_MISSING", "the token callback failed", cause, "check the token's source", metadata);
}

async function load(source: TokenSource): Promise<string> {
  let token;
  try {
    token = (typeof source === "string" ? source : await source()).trim();
  } catch (error) {
    throw failed(describe(error));
  }
  if (!token && typeof source !== "string") throw failed("it returned no token", { token: "empty" });
  return headerValue("token", token);
}
