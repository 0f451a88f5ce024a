import type { Call } from "./call.js";
import { isTransient } from "./retry.js";
import { race } from "./waiting.js";

/** Lets concurrent calls share one request per group. */
export class SharedRequests {
  readonly #running = new Map<string, { owner: Call; done: Promise<unknown> }>();

  /** Runs `request`, or waits for the one in flight. That may fail silently, so check for the result and repeat. */
  async run(group: string, call: Call, request: () => Promise<unknown>): Promise<void> {
    const running = this.#running.get(group);
    if (running) {
      const done = running.done.catch((error: unknown) => {
        // Another caller's deadline or cancellation does not apply to this one.
        if (!running.owner.signal.aborted && !isTransient(error)) throw error;
      });
      await race([done], call.signal);
    } else {
      const done = request().finally(() => this.#running.delete(group));
      this.#running.set(group, { owner: call, done });
      await done;
    }
  }
}
