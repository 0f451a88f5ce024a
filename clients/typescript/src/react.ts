// Live queries and commands as React state. Only this module imports React.

import { useCallback, useInsertionEffect, useMemo, useRef, useState, useSyncExternalStore } from "react";
import type { Client } from "./client.js";
import { invalid } from "./errors.js";
import {
  optimistically,
  type OptimisticUpdates,
  type PagedArgs,
  type PagedQueryName,
  type PagedRow,
} from "./hooks/optimistic.js";
import { PAGE_ROWS_MAX, type PageList } from "./hooks/pages.js";
import { type Entry, Subject } from "./hooks/registry.js";
import { type LiveResult, STARTING } from "./hooks/store.js";
import type { ConnectionState } from "./results.js";
import type { TypedGroup } from "./typed/group.js";
import type { Api, QueryName } from "./typed/types.js";

export type { OptimisticTarget, OptimisticUpdates, PagedArgs, PagedQueryName, PagedRow } from "./hooks/optimistic.js";
export type { LiveResult, LiveState } from "./hooks/store.js";

const PAGE_ROWS_DEFAULT = 50;
const SKIPPED = { loading: true, connection: "idle" } as const;

/** The state of `useLivePages`. `value` holds the rows of all loaded pages. */
export type LivePages<Row> = LiveResult<readonly Row[]> & {
  /** Whether rows followed the last page when it was loaded. */
  readonly hasMore: boolean;
  readonly loadingMore: boolean;
  /** Why the next page has not loaded yet. The hook keeps trying. */
  readonly loadMoreError: Error | undefined;
  /** Loads one more page, unless there is none or one is loading. */
  readonly loadMore: () => void;
};

/** The state of `useCommand`. */
export interface CommandState<Args extends unknown[], Result> {
  /** Runs the command. The promise may be ignored, because a failure also becomes `error`. */
  readonly run: (...args: Args) => Promise<Result>;
  /** Whether any run is in progress. */
  readonly pending: boolean;
  /** The last failure since a run started. */
  readonly error: Error | undefined;
}

/** Settings of `useCommand`. */
export interface CommandOptions<Args extends unknown[]> {
  /** Describes the command's expected effect, which hooks show until their queries reflect it, or it fails. */
  optimistic?: ((update: OptimisticUpdates, ...args: Args) => void) | undefined;
}

/** Returns `undefined` for a skipped query. Arguments often come from users, so an invalid one is an error to show. */
function subjectOf(...[group, query, args, kind]: ConstructorParameters<typeof Subject>): Subject | Error | undefined {
  try {
    return args === "skip" ? undefined : new Subject(group, query, args, kind);
  } catch (error) {
    return error as Error;
  }
}

function pagingError(args: object, pageSize: number): Error | undefined {
  if (!Number.isInteger(pageSize) || pageSize < 1 || pageSize > PAGE_ROWS_MAX) {
    return invalid(`pageSize is ${pageSize}`, `use an integer from 1 to ${PAGE_ROWS_MAX}`);
  }
  if (["after", "limit"].some((name) => (args as Record<string, unknown> | undefined)?.[name] !== undefined)) {
    return invalid("`useLivePages` sets `after` and `limit` itself", "remove them, and use `pageSize` and `loadMore`");
  }
  return undefined;
}

function useStore<Value>(target: Subject | Error | undefined, pageSize?: number): [LiveResult<Value>, () => void] {
  const [subject, error] = target instanceof Error ? [undefined, target] : [target, undefined];
  const { subscribe, get, getInitial, loadMore } = useMemo(() => {
    const initial = error ? ({ loading: false, error, connection: "idle" } as const) : subject ? STARTING : SKIPPED;
    // A hidden `Activity` unsubscribes, but keeps its state, and so its loaded pages.
    let last: Entry | undefined;
    return {
      subscribe: (notify: () => void) => {
        const unsubscribe = subject?.subscribe(pageSize, notify, last);
        last = subject?.find(pageSize);
        return unsubscribe ?? (() => undefined);
      },
      get: () => ((subject?.find(pageSize) ?? last)?.store.result ?? initial) as LiveResult<Value>,
      getInitial: () => initial,
      loadMore: () => subject?.find(pageSize)?.pages?.loadMore(),
    };
  }, [subject?.monitor, subject?.id, error?.message, pageSize]);
  return [useSyncExternalStore(subscribe, get, getInitial), loadMore];
}

/**
 * Returns the current result of a generated client's query, and renders again whenever it changes.
 *
 * Hooks with the same client, group, query and arguments share one live query. The state is `loading` before the first
 * answer, on the server, and while `args` is `"skip"`. An outage keeps the last value, and `connection` says that it may
 * be out of date. Any other obstacle is an `error`, until it passes.
 */
export function useLive<A extends Api, Q extends QueryName<A>>(
  group: TypedGroup<A>,
  query: Q,
  args: A["queries"][Q]["args"] | "skip",
): LiveResult<A["queries"][Q]["result"]> {
  return useStore(subjectOf(group, query, args, "value"))[0];
}

/**
 * Like `useLive`, for a query that passes `after` and `limit` to a table's or index's `page`. The loaded rows stay
 * current as rows are added and deleted, without gaps or repeats. The default `pageSize` is 50.
 */
export function useLivePages<A extends Api, Q extends PagedQueryName<A>>(
  group: TypedGroup<A>,
  query: Q,
  args: PagedArgs<A, Q> | "skip",
  { pageSize = PAGE_ROWS_DEFAULT }: { pageSize?: number | undefined } = {},
): LivePages<PagedRow<A, Q>> {
  const subject = args === "skip" ? undefined : (pagingError(args, pageSize) ?? subjectOf(group, query, args, "pages"));
  const [result, loadMore] = useStore<PageList<PagedRow<A, Q>>>(subject, pageSize);
  return useMemo(() => {
    if (result.loading || result.error)
      return { ...result, hasMore: false, loadingMore: false, loadMoreError: undefined, loadMore };
    const { rows, ...more } = result.value;
    return { ...result, value: rows, ...more, loadMore };
  }, [result, loadMore]);
}

/**
 * Tracks the runs of a function that submits commands, and optionally shows their effect at once. Each run waits for
 * the previous one, because concurrent commands can be applied in any order.
 */
export function useCommand<Args extends unknown[], Result>(
  command: (...args: Args) => Promise<Result>,
  { optimistic }: CommandOptions<Args> = {},
): CommandState<Args, Result> {
  const [running, setRunning] = useState(0);
  const [error, setError] = useState<Error>();
  // `run` keeps its identity, and calls the functions of the latest render.
  const latest = useRef({ command, optimistic });
  useInsertionEffect(() => void (latest.current = { command, optimistic }));
  /** Resolves when all runs have ended. It is unset while none is in progress, so that the next starts at once. */
  const tail = useRef<Promise<void>>(undefined);
  const run = useCallback((...args: Args): Promise<Result> => {
    const { command, optimistic } = latest.current;
    const previous = tail.current;
    setError(undefined);
    setRunning((count) => count + 1);
    const result = optimistically(
      (update) => optimistic?.(update, ...args),
      () => previous?.then(() => command(...args)) ?? command(...args),
    );
    const ended = result
      .catch((error: unknown) => setError(error as Error))
      .finally(() => setRunning((count) => count - 1));
    // A run whose optimistic function throws ends before the previous one.
    const all = Promise.all([previous, ended]).then(() => {
      if (tail.current === all) tail.current = undefined;
    });
    tail.current = all;
    return result;
  }, []);
  return useMemo(() => ({ run, pending: running > 0, error }), [run, running, error]);
}

/** Returns `client.connection`, and renders again whenever it changes. On the server, it is `idle`. */
export function useConnection(client: Client): ConnectionState {
  const subscribe = useCallback((notify: () => void) => client.onConnection(notify), [client]);
  return useSyncExternalStore(
    subscribe,
    () => client.connection,
    () => "idle",
  );
}
