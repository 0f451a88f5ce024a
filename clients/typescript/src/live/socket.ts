// One WebSocket that carries live queries. docs/http.md specifies its messages.

import type { Call } from "../call.js";
import { Cancellation, onAbort, type Signal } from "../cancellation.js";
import type { QuorateError } from "../errors.js";
import type { Http, Socket } from "../platform/http.js";
import { MESSAGE_CHARACTERS_MAX } from "../stream.js";
import { nodeError } from "../wire.js";
import {
  type Connection,
  decode,
  type QueryResponse,
  type Received,
  silent,
  SILENT_INTERVALS_MAX,
} from "./connection.js";

export const SOCKET_PATH = "/v1/live";
/** The node's limit. */
const QUERIES_MAX = 4_096;
/** An unused socket stays open for this long, for the queries of the next screen or with the next token. */
const LINGER_MS = 1_000;
/** After the event loop was blocked, timers run before the messages that arrived meanwhile. */
const SILENCE_RECHECK_MS = 100;

type Line =
  | { type: "heartbeat"; intervalMs: number }
  | { type: "answer"; id: number; answer: QueryResponse }
  | { type: "ended"; id: number; error: QuorateError["metadata"] };

/** The equivalent of an HTTP request for a live query. `request` is in base64. */
export interface OpenMessage {
  readonly path: string;
  readonly request: string;
}

/** Holds a query's newest unread answer, so that a slow reader delays no other query. */
class Mailbox {
  #answer: QueryResponse | undefined;
  #error: Error | undefined;
  #wake: (() => void) | undefined;

  put(answer: QueryResponse): void {
    this.#answer = answer;
    this.#wake?.();
  }

  fail(error: Error): void {
    this.#error ??= error;
    this.#wake?.();
  }

  async take(): Promise<Received> {
    while (!this.#answer) {
      if (this.#error) throw this.#error;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    const answer = this.#answer;
    this.#answer = undefined;
    return decode(answer);
  }
}

/** Connects at once, and closes itself when it is unused or the node is silent. */
export class LiveSocket {
  /** Its reason is the error with which all queries have ended. */
  readonly closed = new Cancellation();
  /** Whether the socket was closed because the node was silent. */
  wasSilent = false;
  readonly #socket: Socket;
  readonly #queries = new Map<number, Mailbox>();
  readonly #idleMs: number | undefined;
  #silenceMs: number;
  #silenceTimer: ReturnType<typeof setTimeout> | undefined;
  #lingerTimer: ReturnType<typeof setTimeout> | undefined;
  #greet: ((isGreeted: boolean) => void) | undefined;
  #lastId = 0;
  #token = "";
  #unread = "";
  /** When a message last ended within a line, which means that the node had more to send. */
  #backlogMs = -Infinity;
  /** Whether the node sends its first heartbeat before the socket closes. */
  readonly greeted = new Promise<boolean>((resolve) => (this.#greet = resolve));

  /** `idleMs` overrides the limit on the node's silence. */
  constructor(
    http: Http,
    readonly origin: string,
    limits: { handshakeMs: number; idleMs: number | undefined },
  ) {
    this.#idleMs = limits.idleMs;
    this.#silenceMs = limits.handshakeMs;
    const url = origin.replace(/^http/, "ws") + SOCKET_PATH;
    this.#socket = http.openSocket(url, {
      message: (text) => this.#receive(text),
      close: (error) => this.close(error),
    });
    this.#expectMessage();
  }

  get isFull(): boolean {
    return this.#queries.size >= QUERIES_MAX;
  }

  get isBacklogged(): boolean {
    return performance.now() - this.#backlogMs < this.#silenceMs;
  }

  /** Opens a query, and waits for its first answer. */
  async open(message: OpenMessage, token: string | undefined, call: Call, signal: Signal): Promise<Connection> {
    this.closed.throwIfAborted();
    signal.throwIfAborted();
    if (this.#token !== (token ?? "")) this.#send({ type: "token", token: (this.#token = token ?? "") });
    const [id, mailbox] = [++this.#lastId, new Mailbox()];
    this.#queries.set(id, mailbox);
    clearTimeout(this.#lingerTimer);
    this.#send({ type: "open", id, ...message, timeoutMs: call.remainingMs, traceparent: call.traceparent });
    const close = (): void => {
      if (this.#end(id, new Error("the query was closed"))) this.#send({ type: "close", id });
    };
    // An attempt is also aborted if its answer comes too late to be used.
    onAbort(signal, close);
    return { origin: this.origin, first: await mailbox.take(), next: () => mailbox.take(), close };
  }

  close(error: Error): void {
    if (this.closed.aborted) return;
    this.closed.abort(error);
    clearTimeout(this.#silenceTimer);
    clearTimeout(this.#lingerTimer);
    this.#socket.close();
    for (const mailbox of this.#queries.values()) mailbox.fail(error);
    this.#queries.clear();
    this.#greet?.(false);
  }

  #send(message: object): void {
    this.#socket.send(JSON.stringify(message));
  }

  /** Returns whether the query was still open. */
  #end(id: number, error: Error): boolean {
    this.#queries.get(id)?.fail(error);
    if (!this.#queries.delete(id)) return false;
    this.#closeIfUnused();
    return true;
  }

  #closeIfUnused(): void {
    if (this.#queries.size > 0) return;
    this.#lingerTimer = setTimeout(() => this.close(new Error("the socket is unused")), LINGER_MS);
  }

  #expectMessage(): void {
    clearTimeout(this.#silenceTimer);
    this.#silenceTimer = setTimeout(() => {
      this.#silenceTimer = setTimeout(() => {
        this.wasSilent = true;
        this.close(silent(this.#silenceMs));
      }, SILENCE_RECHECK_MS);
    }, this.#silenceMs);
  }

  #receive(text: string): void {
    if (this.closed.aborted) return;
    try {
      const lines = text.split("\n");
      lines[0] = this.#unread + (lines[0] ?? "");
      this.#unread = lines.pop() ?? "";
      if (this.#unread) this.#backlogMs = performance.now();
      if (this.#unread.length > MESSAGE_CHARACTERS_MAX) throw new Error("the node sent a line that is too long");
      for (const line of lines) this.#handle(JSON.parse(line) as Line);
      this.#expectMessage();
    } catch (error) {
      this.close(error as Error);
    }
  }

  /** Ignores the kinds of line that later releases may add. */
  #handle(line: Line): void {
    switch (line.type) {
      case "heartbeat":
        this.#silenceMs = this.#idleMs ?? line.intervalMs * SILENT_INTERVALS_MAX;
        if (this.#greet) this.#closeIfUnused();
        this.#greet?.(true);
        this.#greet = undefined;
        break;
      case "answer":
        this.#queries.get(line.id)?.put(line.answer);
        break;
      case "ended":
        this.#end(line.id, nodeError(line.error));
    }
  }
}
