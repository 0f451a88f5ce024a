export { Client } from "./client.js";
export { OutcomeUnknownError, QuorateError, RejectionError, TrapError } from "./errors.js";
export type { Group } from "./group.js";
export type * from "./options.js";
export type * from "./results.js";
export type { Watch } from "./watch.js";
