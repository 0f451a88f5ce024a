// The contexts of methods. `M` is the type of a machine, as in `Context<typeof base>`.

import type { Pair } from "./host.ts";
import type { HttpRequest, HttpResponse } from "./http.ts";
import type { Unique } from "./index-definitions.ts";
import type { IndexReader, UniqueIndexReader } from "./indexes.ts";
import type { Message } from "./remote.ts";
import type { Input, Output, Schema } from "./schema.ts";
import type { Table, TableReader, TableWriter } from "./tables.ts";

/** What the methods of a plugin share. Names match `[A-Za-z][A-Za-z0-9_]*`, and have at most 64 characters. */
export interface Declarations {
  /** The version of the stored data's format. The default is 0. */
  stateVersion?: number;
  /** A table's name is part of its rows' store keys, so renaming it needs a migration. */
  tables?: Record<string, Table>;
  /** The payload of each event. The schema's description also describes the event. */
  events?: Record<string, Schema>;
  /** The description of each rejection code, which is also its default message, and optionally its data. */
  rejections?: Record<string, string | { description: string; data?: Schema }>;
}

/** The type-level record of a machine's declarations and methods. */
export interface Typed {
  readonly "~types": { declarations: unknown; methods: unknown; scheduled: unknown };
}

type Get<T, K> = K extends keyof T ? T[K] : unknown;
type Tables<M extends Typed> = Get<M["~types"]["declarations"], "tables">;
type Key<M extends Typed, N> = Output<Get<Get<Tables<M>, N>, "key">>;
type RowSchema<M extends Typed, N> = Get<Get<Tables<M>, N>, "row">;
type Scheduled<M extends Typed> = M["~types"]["scheduled"];
type Callbacks<M extends Typed> = Get<M["~types"]["declarations"], "callbacks">;
type MessageFor<C> = Message<Get<C, "result">, Get<C, "rejection">>;
type RequestFor<C> = Get<C, "result"> extends HttpResponse ? HttpRequest : never;
type Rejections<M extends Typed> = Get<M["~types"]["declarations"], "rejections">;
type Details<R> = R extends { data: infer S } ? [data: Input<S>, message?: string] : [message?: string];
type Value<R, F> = R extends unknown ? (F extends keyof R ? NonNullable<R[F]> : never) : never;
type Values<R, F> = { -readonly [P in keyof F]: Value<R, F[P]> };
type Lookups<I, K, R> = string extends keyof I
  ? unknown
  : {
      readonly [N in keyof I]: I[N] extends Unique<infer F>
        ? UniqueIndexReader<Values<R, F>, K, R>
        : IndexReader<Values<R, I[N]>, K, R>;
    };
type Indexes<M extends Typed, N> =
  Get<Tables<M>, N> extends Table<Schema, Schema, infer I> ? Lookups<I, Key<M, N>, Output<RowSchema<M, N>>> : unknown;
type Writers<M extends Typed> = {
  readonly [N in keyof Tables<M>]: TableWriter<Key<M, N>, Output<RowSchema<M, N>>, Input<RowSchema<M, N>>> &
    Indexes<M, N>;
};

export type Events<M extends Typed> = Get<M["~types"]["declarations"], "events">;
/** Arguments can be omitted if they are all optional. */
export type Arguments<A> = Record<string, never> extends A ? [args?: A] : [args: A];
export type LogLevel = "trace" | "debug" | "info" | "warn" | "error";

/** The token, group or end user that sent a request. A client cannot forge it. */
export interface Caller {
  /** Absent for a token of the whole cluster. */
  tenant?: string;
  /** For a user, `user:ISSUER:SUBJECT`, which is also their routing key in a method with `routeByCaller`. */
  name: string;
  /** Such as `read` or `write`. A message has the role `group`, and an end user the role `user`. */
  role: string;
  /** Only for a user: the name of the issuer within the tenant. */
  issuer?: string;
  /** Only for a user: the JWT's `sub`, which is unique within its issuer. */
  subject?: string;
  /** Only for a user: the claims that the issuer selects. They are decoded at the first use. */
  readonly claims?: Readonly<Record<string, unknown>>;
}

/** Where a command is in the log. */
export interface Position {
  /** The index of the log entry. */
  readonly index: number;
  /** The zero-based position in the entry. */
  readonly ordinal: number;
  /** The log time in milliseconds since the Unix epoch. It is the same on every replica, and never decreases. */
  readonly timeMs: number;
}

interface Environment {
  /** Writes a line to the node's log. */
  readonly log: Record<LogLevel, (...values: unknown[]) => void>;
  /** Returns the group, whose name has the form `TENANT/NAME`. */
  readonly group: () => { id: number | bigint; name: string };
  /** Returns 64 pseudorandom bits. They are the same on every replica, and not secret. */
  readonly random: () => bigint;
}

interface MethodContext<M extends Typed> extends Environment {
  /** The value of the method's routing key, or `""` if it has none. */
  readonly routingKey: string;
  /** Returns undefined for a request without a token, and in scheduled methods and callbacks. */
  readonly caller: () => Caller | undefined;
  /** Throws a rejection, which undoes the call. Write `throw ctx.reject(...)`, so that TypeScript narrows types. */
  readonly reject: <C extends keyof Rejections<M>>(code: C, ...details: Details<Rejections<M>[C]>) => never;
}

/** The context of a query, which cannot change anything. */
export interface QueryContext<M extends Typed> extends MethodContext<M> {
  readonly db: { readonly [N in keyof Tables<M>]: TableReader<Key<M, N>, Output<RowSchema<M, N>>> & Indexes<M, N> };
}

/** The context of a command. A rejection or trap undoes everything but its log lines. */
export interface Context<M extends Typed> extends MethodContext<M>, Position {
  readonly db: Writers<M>;
  /** The log time. */
  readonly time: Date;
  /** Sends an event to the group's watchers and consumers. */
  readonly emit: <N extends keyof Events<M>>(event: N, payload: Input<Events<M>[N]>) => void;
  /**
   * Calls a scheduled method at `time` (a Date or Unix milliseconds), under the current routing key. Replaces a pending
   * call with the same ID. A call that rejects or traps is retried with exponential backoff.
   */
  readonly schedule: <N extends keyof Scheduled<M>>(
    id: string,
    time: Date | number,
    method: N,
    ...args: Arguments<Scheduled<M>[N]>
  ) => void;
  /** Cancels a pending call. Does nothing if there is none. */
  readonly cancel: (id: string) => void;
  /**
   * Sends a stub's message to the group `NAME` or `TENANT/NAME`, if and only if the current call succeeds. It runs at
   * most once. The callback receives its outcome, and arguments of at most 4 KiB.
   */
  readonly send: {
    (to: string, message: Message): void;
    <N extends keyof Callbacks<M>>(
      to: string,
      message: NoInfer<MessageFor<Callbacks<M>[N]>>,
      callback: N,
      ...args: Arguments<Get<Callbacks<M>[N], "args">>
    ): void;
  };
  /** Like `send`, for an HTTP request to an endpoint of the gateway. It can arrive repeatedly, and in any order. */
  readonly fetch: {
    (endpoint: string, request: HttpRequest): void;
    <N extends keyof Callbacks<M>>(
      endpoint: string,
      request: NoInfer<RequestFor<Callbacks<M>[N]>>,
      callback: N,
      ...args: Arguments<Get<Callbacks<M>[N], "args">>
    ): void;
  };
}

/** The context of a scheduled method or a callback. */
export interface ScheduledContext<M extends Typed> extends Context<M> {
  /** Starts at 1, and increases after each rejection or trap. */
  readonly attempt: number;
}

/** The raw store. Strings stand for their UTF-8 bytes. The SDK owns the keys that start with the byte FE. */
export interface MigrationStore {
  get(key: Uint8Array | string): Uint8Array | undefined;
  put(key: Uint8Array | string, value: Uint8Array | string): void;
  delete(key: Uint8Array | string): void;
  /** Yields the pairs whose keys start with `prefix`. The empty prefix omits the SDK's keys. */
  prefix(prefix: Uint8Array | string): Generator<Pair, void>;
}

/** The context of a migration. If the migration throws, the group keeps its previous plugin version and state. */
export interface MigrationContext<M extends Typed> extends Environment {
  /** The rows without a routing key. */
  readonly db: Writers<M>;
  readonly store: MigrationStore;
  /** Rewrites every row of a table, under every routing key. `old` is the schema of the stored rows. */
  readonly convert: <N extends keyof Tables<M>, S extends Schema>(
    table: N,
    old: S,
    convert: (row: Output<S>, key: Key<M, N>, routingKey: string) => Input<RowSchema<M, N>>,
  ) => void;
  /**
   * Moves every row of the table `from` to the table `to`, under every routing key. `old` describes the stored keys and
   * rows, and need not be declared. To change only the keys, pass the same name twice. Throws if a new key is taken.
   */
  readonly move: <N extends keyof Tables<M>, K extends Schema, R extends Schema>(
    from: string,
    old: { key: K; row: R },
    to: N,
    convert: (row: Output<R>, key: Output<K>, routingKey: string) => { key: Key<M, N>; value: Input<RowSchema<M, N>> },
  ) => void;
  /** Deletes every row of a table, under every routing key. The table need not be declared. */
  readonly clear: (table: string) => void;
  /** Yields the routing keys that have rows or pending calls, including `""`. */
  readonly routingKeys: () => Generator<string, void>;
  /** Returns the tables under a routing key. */
  readonly under: (routingKey: string) => Writers<M>;
}
