// The outcomes of messages: as the scheduler stores them, and as callbacks see them.

import type { Outcome as RawOutcome } from "../core.js";
import { fromBytes, readU32, toBytes, u32 } from "./binary.ts";
import type { Codec } from "./codecs.ts";
import { invalid, Mismatch } from "./errors.ts";
import { decodeRejection } from "./remote-rejections.ts";

export type { RawOutcome };

/** In the order of the WIT enum. */
const OUTCOMES: RawOutcome[] = ["unknown", "reply", "long-reply", "rejection", "trapped", "refused"];
/** The first byte of a scheduled call that is an answer. No request starts with it. */
export const ANSWER = 0;
const TAG_LENGTH_OFFSET = 2;
const HEADER_BYTES = TAG_LENGTH_OFFSET + 4;
/** The host omits a longer reply, and truncates a longer rejection. */
export const PAYLOAD_BYTES_MAX = 32 * 1024;

/** Why a message was not applied. Reading `data` throws if it does not match the stub. */
export interface RemoteRejection<C = string, D = unknown> {
  code: C;
  message: string;
  data: D;
}

/** The rejections that no plugin declares. */
export type BuiltInRejection =
  | RemoteRejection<"INVALID_ARGUMENTS", { field: string }>
  | RemoteRejection<"UNKNOWN_METHOD" | "FORBIDDEN" | "$UNTYPED" | "$TRAPPED" | "$REFUSED">;

/**
 * What became of a message. Reading `result` throws if the reply exceeded 32 KiB or does not match the stub. A receiver
 * that is newer than its stub can reject with other codes. After `unknown`, the message may have been applied, so never
 * compensate.
 */
export type Outcome<R = unknown, E = RemoteRejection> =
  | { readonly status: "applied"; readonly result: R }
  | { readonly status: "rejected"; readonly rejection: E }
  | { readonly status: "unknown" };

/** The format of a receiver's replies and rejections. */
export interface Replies {
  name: string;
  isHttp: boolean;
  /** Throws a Mismatch. */
  decode: (reply: Uint8Array) => unknown;
  /** For the test harness. */
  encode?: (result: unknown) => Uint8Array;
  /** The codec of the data, by code. */
  rejections?: Map<string, Codec>;
}

/** What a callback's `of` accepts: a stub's command, or `http`. */
export interface Receiver<R = unknown, E = unknown> {
  readonly "~types"?: { result: R; rejection: E };
  readonly "~replies": Replies;
}

export interface Answer {
  outcome: RawOutcome | undefined;
  tag: Uint8Array;
  payload: Uint8Array;
}

export function encodeAnswer(tag: Uint8Array, outcome: RawOutcome, payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + tag.length + payload.length);
  bytes.set(toBytes(String.fromCharCode(ANSWER, OUTCOMES.indexOf(outcome)) + u32(tag.length)));
  bytes.set(tag, HEADER_BYTES);
  bytes.set(payload, HEADER_BYTES + tag.length);
  return bytes;
}

export function decodeAnswer(bytes: Uint8Array): Answer {
  const header = fromBytes(bytes.subarray(0, HEADER_BYTES));
  const tagEnd = HEADER_BYTES + readU32(header, TAG_LENGTH_OFFSET);
  const outcome = OUTCOMES[header.charCodeAt(1)];
  return { outcome, tag: bytes.subarray(HEADER_BYTES, tagEnd), payload: bytes.subarray(tagEnd) };
}

/** Decodes the payload only on access, so that no receiver can keep the callback from running. */
export function outcomeOf({ outcome, payload }: Answer, replies: Replies): Outcome {
  let result: unknown, rejection: RemoteRejection | undefined;
  switch (outcome) {
    case "reply":
    case "long-reply":
      return {
        status: "applied",
        get result() {
          try {
            if (outcome === "long-reply") throw new Mismatch(`it exceeded ${PAYLOAD_BYTES_MAX} bytes, and was omitted`);
            return (result ??= replies.decode(payload));
          } catch (error) {
            throw invalid(`reply to ${replies.name}`, error);
          }
        },
      };
    case "rejection":
      return {
        status: "rejected",
        get rejection() {
          return (rejection ??= decodeRejection(payload, replies));
        },
      };
    case "trapped":
      return rejected("$TRAPPED", "the receiver trapped, or the command exceeded its size limit");
    case "refused":
      return rejected("$REFUSED", "the receiver's outbox is full");
    default:
      return { status: "unknown" };
  }
}

function rejected(code: string, message: string): Outcome {
  return { status: "rejected", rejection: { code, message, data: undefined } };
}
