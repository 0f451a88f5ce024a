import { Cancellation } from "./cancellation.js";

/** One try of an operation. Its transports record how far it got. */
export class Attempt {
  readonly signal = new Cancellation();
  readonly startedMs = performance.now();
  /** Where the request is now: at `origin`, or at a leader that a node has named. */
  node: string;
  /** Whether the request may have reached `node`. */
  sent = false;
  /** Whether `node` refused to open a `Batch` stream, because the caller is an end user. */
  refusedAsUser = false;
  /** The `Batch` stream to which the request is waiting to be written. */
  queuedOn: { readonly accepted: boolean } | undefined;

  constructor(
    /** The configured address at which the attempt starts. */
    readonly origin: string,
    readonly mayBatch: boolean,
  ) {
    this.node = origin;
  }
}
