import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { Store } from "../store";
import { signInError } from "./http";

export const REFRESH_MS = 3000;

/** The state of a read. After a failed refresh, it has both the earlier data and the error. */
export interface Load<T> {
  data?: T;
  error?: unknown;
  /** The time at which `data` arrived, in milliseconds since the Unix epoch. */
  loadedMs?: number;
}

const revision = new Store(0);
const visible = new Store(!document.hidden);
document.addEventListener("visibilitychange", () => visible.set(!document.hidden));

/** Repeats all reads on the screen, after a change. */
export function refresh(): void {
  revision.set(revision.get() + 1);
}

/** Whether to send requests: not in a hidden tab, and not with a refused token. */
export function useActive(): boolean {
  const refused = signInError.use();
  return visible.use() && !refused;
}

/**
 * Runs `read` now, after `refresh()`, and `refreshMs` after each result (0 disables polling). It never returns data
 * that was read for other `inputs`, which are compared as JSON.
 */
export function useLoad<T>(
  read: (signal: AbortSignal) => Promise<T>,
  inputs: unknown[],
  refreshMs = REFRESH_MS,
): Load<T> {
  const key = JSON.stringify(inputs);
  const [state, setState] = useState<Load<T> & { key?: string }>({});
  const active = useActive();
  useLayoutEffect(() => {
    if (!active) return;
    const controller = new AbortController();
    let timer: number | undefined;
    const run = async (): Promise<void> => {
      const result = await read(controller.signal).then(
        (data) => ({ data, error: undefined, loadedMs: Date.now() }),
        (error: unknown) => ({ error }),
      );
      if (controller.signal.aborted) return;
      setState((previous) => ({ ...(previous.key === key && previous), ...result, key }));
      if (refreshMs) timer = window.setTimeout(() => void run(), refreshMs);
    };
    void run();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [key, active, refreshMs, revision.use()]);
  return state.key === key ? state : {};
}

/** Returns `value` once it has stopped changing, so that typing does not send a request for each key. */
export function useDebounced<T>(value: T, delayMs = 200): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), delayMs);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
