// Live queries as React state. Only this module imports React.

import { useMemo, useSyncExternalStore } from "react";
import { isTransient } from "./retry.js";
import { encodeRequest } from "./typed/codec.js";
import type { TypedGroup } from "./typed/group.js";
import type { Api, QueryName, TypedLive } from "./typed/types.js";
import { race } from "./waiting.js";

/** The delay before a query that could not start during an outage is tried again. */
const RETRY_MS = 1_000;

/** The state of `useLive`. Checking `loading` and `error` narrows `value`. */
export type LiveState<Value> =
  | { readonly loading: true; readonly value?: undefined; readonly error?: undefined }
  | { readonly loading: false; readonly value: Value; readonly error?: undefined }
  | { readonly loading: false; readonly value?: undefined; readonly error: Error };

const LOADING = { loading: true } as const;

/** The state of one query with fixed arguments, which runs while a component is subscribed. */
class LiveStore<Value> {
  #state: LiveState<Value> = LOADING;

  constructor(readonly open: (signal: AbortSignal) => TypedLive<Value>) {}

  readonly get = (): LiveState<Value> => this.#state;

  readonly subscribe = (notify: () => void): (() => void) => {
    const stop = new AbortController();
    void this.#run(stop.signal, (state) => {
      if (stop.signal.aborted) return;
      this.#state = state;
      notify();
    });
    return () => stop.abort();
  };

  async #run(signal: AbortSignal, set: (state: LiveState<Value>) => void): Promise<void> {
    for (let isRetry = false; ; isRetry = true) {
      try {
        if (isRetry) await race([], signal, RETRY_MS);
        for await (const item of this.open(signal)) {
          set(item.type === "error" ? { loading: false, error: item.error } : { loading: false, value: item.value });
        }
        return;
      } catch (error) {
        set({ loading: false, error: error as Error });
        if (!isTransient(error)) return;
      }
    }
  }
}

/**
 * Returns the current result of a generated client's query, and renders again whenever it changes.
 *
 * `group` is compared by identity, so create it outside the component or in `useMemo`. `args` is compared by value.
 * After either changes, and on the server, the state is `loading`. A rejection, a trap or an outage before the first
 * answer is an `error` until the next answer. Any other error is final.
 */
export function useLive<A extends Api, Q extends QueryName<A>>(
  group: TypedGroup<A>,
  query: Q,
  args: A["queries"][Q]["args"],
): LiveState<A["queries"][Q]["result"]> {
  const request = encodeRequest(query, args);
  const store = useMemo(() => {
    // Unlike `args`, this copy cannot be mutated before the query starts.
    const copy = (JSON.parse(request) as { args: typeof args }).args;
    return new LiveStore((signal) => group.$live(query, copy, { signal }));
  }, [group, query, request]);
  return useSyncExternalStore(store.subscribe, store.get, () => LOADING);
}
