import { headerValue } from "./arguments.js";
import type { Signal } from "./cancellation.js";
import { describe, QuorateError } from "./errors.js";
import type { TokenSource } from "./options.js";
import { race } from "./waiting.js";

/** Caches the token until a node refuses it. Concurrent requests share one invocation of the callback. */
export class TokenCache {
  readonly #source: TokenSource | undefined;
  #current: Promise<string> | undefined;

  constructor(source: TokenSource | undefined) {
    this.#source = source;
  }

  /** Returns the token, if there is one, and a function that evicts it. */
  async get(signal: Signal): Promise<{ token?: string | undefined; evict?: () => void }> {
    if (this.#source === undefined) return {};
    const current = (this.#current ??= load(this.#source));
    const evict = () => {
      if (this.#current === current) this.#current = undefined;
    };
    try {
      return { token: await race([current], signal), evict };
    } catch (error) {
      // A callback that fails or hangs must not block later calls.
      evict();
      throw error;
    }
  }
}

async function load(source: TokenSource): Promise<string> {
  let token;
  try {
    token = (typeof source === "string" ? source : await source()).trim();
  } catch (error) {
    throw new QuorateError("TOKEN_MISSING", "the token callback failed", describe(error), "check the token's source");
  }
  return headerValue("token", token);
}
