import { onAbort, type Signal } from "./cancellation.js";

const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 500;
const SLOW_BACKOFF_MS_MIN = 250;

/** Waits for the first promise to settle. Returns `undefined` after `ms`, and throws if the signal is aborted. */
export function race<T>(promises: [Promise<T>], signal: Signal): Promise<T>;
export function race<T>(promises: Promise<T>[], signal: Signal, ms?: number): Promise<T | undefined>;
export async function race<T>(promises: Promise<T>[], signal: Signal, ms = Infinity): Promise<T | undefined> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let unsubscribe: (() => void) | undefined;
  const interrupted = new Promise<undefined>((resolve, reject) => {
    if (ms < Infinity) timer = setTimeout(() => resolve(undefined), Math.max(ms, 0));
    unsubscribe = onAbort(signal, () => reject(signal.reason as Error));
  });
  try {
    return await Promise.race([interrupted, ...promises]);
  } finally {
    clearTimeout(timer);
    unsubscribe?.();
  }
}

/** Exponential backoff with jitter. */
export function backoffMs(failures: number): number {
  return Math.min(BACKOFF_MS_MIN * 2 ** failures, BACKOFF_MS_MAX) * (0.5 + Math.random() / 2);
}

/** The backoff for obstacles that last seconds or longer. */
export function slowBackoffMs(failures: number, limitMs: number, leastMs = 0): number {
  return Math.min(Math.max(SLOW_BACKOFF_MS_MIN * 2 ** failures, leastMs), limitMs) * (0.5 + Math.random() / 2);
}

/** The delay for a key that is moving to another range. It does not grow, because a move takes only three commits. */
export function movingBackoffMs(): number {
  return backoffMs(1);
}
