import type { Call } from "./call.js";
import type { Signal } from "./cancellation.js";
import type { Cluster } from "./cluster.js";
import { reasonOf, timedOut } from "./errors.js";
import type { Command, Ticket } from "./requests.js";
import { SharedRequests } from "./shared.js";
import { backoffMs, race } from "./waiting.js";
import { readJson, type Result, rpc, unexpected } from "./wire.js";

interface SessionId {
  term?: string;
  number?: string;
}

/** Assigns the sequence numbers of one session, within its window. */
class Session {
  /** The lowest sequence number that is still in use. */
  answeredBelow = 1;
  #next = 1;
  readonly #inUse = new Set<number>();
  readonly #waiters = new Set<() => void>();

  constructor(
    readonly term: bigint,
    readonly number: bigint,
    readonly commandsMax: number,
  ) {}

  /** Runs `work` with the next sequence number. Callers wait in order while the window is full. */
  async withSequence<T>(signal: Signal, work: (sequence: number) => Promise<T>): Promise<T> {
    let sequence = 0;
    let admit!: () => void;
    const admitted = new Promise<void>((resolve) => {
      admit = () => {
        sequence = this.#next++;
        this.#inUse.add(sequence);
        resolve();
      };
    });
    this.#waiters.add(admit);
    this.#advance();
    try {
      if (sequence === 0) await race([admitted], signal);
      return await work(sequence);
    } finally {
      this.#waiters.delete(admit);
      this.#inUse.delete(sequence);
      this.#advance();
    }
  }

  #advance(): void {
    while (this.answeredBelow < this.#next && !this.#inUse.has(this.answeredBelow)) this.answeredBelow++;
    for (const admit of this.#waiters) {
      if (this.#next - this.answeredBelow >= this.commandsMax) return;
      this.#waiters.delete(admit);
      admit();
    }
  }
}

function uint64(text = "0"): bigint {
  return BigInt.asUintN(64, BigInt(text));
}

async function readSession(response: Response): Promise<Session> {
  const { session, commandsMax } = await readJson<{ session?: SessionId; commandsMax?: string }>(response);
  if (!session) throw unexpected(response);
  return new Session(uint64(session.term), uint64(session.number), Number(commandsMax) || 1);
}

/** A client's sessions: one per group or range, opened by the first command. */
export class Sessions {
  readonly #cluster: Cluster;
  readonly #open = new Map<string, Session>();
  readonly #opening = new SharedRequests();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Sends a command with a ticket. */
  async send(group: string, command: (ticket: Ticket) => Command, call: Call): Promise<Result> {
    for (let failures = 0; ; failures++) {
      const session = this.#open.get(group) ?? (await this.#session(group, call));
      try {
        return await session.withSequence(call.signal, (sequence) =>
          this.#cluster.send(command({ session, sequence }), call),
        );
      } catch (error) {
        // After an ambiguous attempt, this is an OutcomeUnknownError, so the command never gets a new ticket.
        const expired = reasonOf(error) === "SESSION_EXPIRED";
        if (!expired && reasonOf(error) !== "SESSION_WINDOW_FULL") throw error;
        if (expired && this.#open.get(group) === session) this.#open.delete(group);
        if (failures > 0 && call.canRetry)
          await race([], call.signal, Math.min(backoffMs(failures), call.remainingMs / 2));
        if (!call.canRetry) throw error;
      }
    }
  }

  /** Ignores failures, because an abandoned session expires. */
  async close(call: Call): Promise<void> {
    const operations = [...this.#open].map(([group, { term, number }]) =>
      rpc("Commands/CloseSession", { group, session: { term, number } }),
    );
    await Promise.allSettled(operations.map((operation) => this.#cluster.send(operation, call)));
  }

  async #session(group: string, call: Call): Promise<Session> {
    for (;;) {
      const session = this.#open.get(group);
      if (session) return session;
      await this.#opening.run(group, call, () =>
        this.#cluster
          .send({ ...rpc("Commands/OpenSession", { group }), read: readSession }, call)
          .then((opened) => this.#open.set(group, opened))
          .catch((error: unknown) => {
            // The unknown outcome is that of opening the session. The command was not sent.
            throw reasonOf(error) === "OUTCOME_UNKNOWN" ? timedOut(call.timeoutMs) : error;
          }),
      );
    }
  }
}
