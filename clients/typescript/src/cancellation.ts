/** An `AbortController` and its signal in one. In Node.js, the standard ones cost more CPU time than a whole command. */
export class Cancellation {
  aborted = false;
  reason: unknown;
  #callbacks: Set<() => void> | undefined;

  /** Only the first call has an effect. */
  abort(reason?: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    this.#callbacks?.forEach((callback) => callback());
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason;
  }

  /** Calls `callback` on cancellation, or at once if that has happened. Returns a function that unsubscribes. */
  subscribe(callback: () => void): () => void {
    if (this.aborted) callback();
    else (this.#callbacks ??= new Set()).add(callback);
    return () => this.#callbacks?.delete(callback);
  }

  /** Returns a standard signal, for `fetch`. */
  toSignal(): AbortSignal {
    const controller = new AbortController();
    this.subscribe(() => controller.abort(this.reason));
    return controller.signal;
  }
}

export type Signal = AbortSignal | Cancellation;

/** One listener per signal serves all callbacks, because Node.js warns about more than ten listeners. */
const mirrors = new WeakMap<AbortSignal, Cancellation>();

function mirror(signal: AbortSignal): Cancellation {
  const cancellation = mirrors.get(signal) ?? new Cancellation();
  if (!mirrors.has(signal)) {
    mirrors.set(signal, cancellation);
    signal.addEventListener("abort", () => cancellation.abort(signal.reason), { once: true });
  }
  if (signal.aborted) cancellation.abort(signal.reason);
  return cancellation;
}

/** Calls `callback` once the signal is aborted. Returns a function that unsubscribes. */
export function onAbort(signal: Signal, callback: () => void): () => void {
  return (signal instanceof Cancellation ? signal : mirror(signal)).subscribe(callback);
}

/** Aborts `target` with any of the signals. Unlike with `AbortSignal.any`, the returned function frees the link. */
export function link(target: AbortController | Cancellation, signals: (AbortSignal | undefined)[]): () => void {
  const links = signals.map((signal) => signal && onAbort(signal, () => target.abort(signal.reason)));
  return () => links.forEach((unlink) => unlink?.());
}
