// The protobuf messages of `Commands.Batch`. The field numbers are those of `quorate/v1/commands.proto`.

import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { Command, type GroupRequest, Query } from "../requests.js";
import { nodeError, type Result } from "../wire.js";

const { Varint, LengthDelimited } = WireType;

/** By the values of `TrapKind`, as the HTTP API spells them. */
const TRAP_KINDS = [
  "unspecified",
  "out_of_fuel",
  "out_of_memory",
  "stack_overflow",
  "limit_exceeded",
  "not_allowed",
  "instruction",
  "watchdog",
  "entry_full",
];
/** By gRPC status code, as the HTTP API spells them. */
const CODES = [
  "ok",
  "canceled",
  "unknown",
  "invalid_argument",
  "deadline_exceeded",
  "not_found",
  "already_exists",
  "permission_denied",
  "resource_exhausted",
  "failed_precondition",
  "aborted",
  "out_of_range",
  "unimplemented",
  "internal",
  "unavailable",
  "data_loss",
  "unauthenticated",
];
const ERROR_INFO_TYPE = "type.googleapis.com/google.rpc.ErrorInfo";
const ERROR_DOMAIN = "quorate";

/** The fields that a stream adds to a request. */
export interface Envelope {
  sequence: number;
  alias: number;
  timeoutMs: number;
  traceparent: string | undefined;
}

/** Builds a `BatchRequest`. */
export class RequestWriter {
  readonly #writer = new BinaryWriter();

  defineAlias(alias: number, group: string): void {
    this.#begin(1).tag(1, Varint).uint32(alias).tag(2, LengthDelimited).string(group).join();
  }

  add(request: GroupRequest, { sequence, alias, timeoutMs, traceparent }: Envelope): void {
    const writer = this.#begin(request instanceof Command ? 2 : 3);
    writer.tag(1, Varint).uint64(sequence).tag(2, Varint).uint32(alias).tag(3, LengthDelimited).bytes(request.body);
    if (request instanceof Command) {
      if (request.ticket) {
        const { session, sequence } = request.ticket;
        this.#begin(4);
        this.#begin(1).tag(1, Varint).uint64(session.term).tag(2, Varint).uint64(session.number).join();
        writer.tag(2, Varint).uint64(sequence).tag(3, Varint).uint64(session.answeredBelow).join();
      }
      writer.tag(5, Varint).uint32(timeoutMs);
      if (traceparent) writer.tag(6, LengthDelimited).string(traceparent);
      if (request.idempotencyKey) writer.tag(8, LengthDelimited).string(request.idempotencyKey);
    } else if (request instanceof Query) {
      writer.tag(4, Varint).uint32(request.consistencyNumber);
      if (request.maxStalenessMs) writer.tag(5, Varint).uint64(request.maxStalenessMs);
      writer.tag(6, Varint).uint32(timeoutMs);
      if (traceparent) writer.tag(7, LengthDelimited).string(traceparent);
    }
    const { route } = request;
    if (route) this.#begin(9).tag(1, LengthDelimited).bytes(route.key).tag(2, Varint).bool(route.before).join();
    writer.join();
  }

  finish(): Uint8Array {
    return this.#writer.finish();
  }

  /** Starts a nested message, which `join` ends. */
  #begin(field: number): BinaryWriter {
    return this.#writer.tag(field, LengthDelimited).fork();
  }
}

/** Calls `read` for each field of a message, and skips the fields that it leaves unread. */
function readFields(reader: BinaryReader, end: number, read: (field: number) => void): void {
  while (reader.pos < end) {
    const [field, type] = reader.tag();
    const start = reader.pos;
    read(field);
    if (reader.pos === start) reader.skip(type, field);
  }
  if (reader.pos !== end) throw new Error("a protobuf field exceeds its message");
}

function readNested(reader: BinaryReader, read: (field: number) => void): void {
  const bytes = reader.uint32();
  readFields(reader, reader.pos + bytes, read);
}

function readMapEntry(reader: BinaryReader, map: Record<string, string>): void {
  let [key, value] = ["", ""];
  readNested(reader, (field) => {
    if (field === 1) key = reader.string();
    else if (field === 2) value = reader.string();
  });
  map[key] = value;
}

/** Copies the bytes, so that a reply does not keep its whole message in memory. */
function readPayload(reader: BinaryReader): Uint8Array {
  return new Uint8Array(reader.bytes());
}

function readOutcome(reader: BinaryReader, result: Result): void {
  readNested(reader, (field) => {
    if (field === 1 || field === 2) {
      result.outcome = field === 1 ? "reply" : "rejection";
      result.payload = readPayload(reader);
    } else if (field === 3) {
      result.outcome = "trap";
      result.trap = "unspecified";
      readNested(reader, (field) => {
        if (field === 1) result.trap = TRAP_KINDS[reader.uint32()] ?? result.trap;
        else if (field === 2) result.payload = readPayload(reader);
      });
    }
  });
}

function emptyResult(): Result {
  const payload = new Uint8Array();
  return { outcome: "reply", trap: "", payload, index: 0n, ordinal: 0, timeMs: 0, repeated: false, range: undefined };
}

function readSubmitResponse(reader: BinaryReader): Result {
  const result = emptyResult();
  const readPosition = (field: number): void => {
    if (field === 1) result.index = BigInt(reader.uint64());
    else if (field === 2) result.ordinal = reader.uint32();
    else if (field === 3) result.timeMs = Number(reader.uint64());
  };
  readNested(reader, (field) => {
    if (field === 1) readNested(reader, readPosition);
    else if (field === 2) readOutcome(reader, result);
    else if (field === 3) result.repeated = reader.bool();
  });
  return result;
}

function readQueryResponse(reader: BinaryReader): Result {
  const result = emptyResult();
  readNested(reader, (field) => {
    if (field === 1) result.index = BigInt(reader.uint64());
    else if (field === 2) readOutcome(reader, result);
    else if (field === 3) result.range = BigInt(reader.uint64());
  });
  return result;
}

function readFailure(reader: BinaryReader): Error {
  const fields: Record<string, string> = {};
  readNested(reader, (field) => {
    if (field === 1) fields.code = CODES[reader.uint32()] ?? "unknown";
    else if (field === 2) fields.message = reader.string();
    else if (field === 3) fields.reason = reader.string();
    else if (field === 4) readMapEntry(reader, fields);
  });
  return nodeError(fields);
}

/** Reads a `BatchResponse`, and calls `deliver` for each answer. */
export function readAnswers(message: Uint8Array, deliver: (sequence: number, answer: Result | Error) => void): void {
  const reader = new BinaryReader(message);
  readFields(reader, message.length, (field) => {
    if (field !== 1) return;
    let sequence = 0;
    let answer: Result | Error | undefined;
    readNested(reader, (field) => {
      if (field === 1) sequence = Number(reader.uint64());
      else if (field === 2) answer = readSubmitResponse(reader);
      else if (field === 3) answer = readQueryResponse(reader);
      else if (field === 4) answer = readFailure(reader);
    });
    deliver(sequence, answer ?? new Error("an answer has no result"));
  });
}

/** Reads a `google.rpc.Status`. It yields a `QuorateError` only if a node gave a reason. */
export function readStatus(message: Uint8Array): Error {
  const reader = new BinaryReader(message);
  const fields: Record<string, string> = {};
  const readDetail = (): void => {
    let type = "";
    let value: Uint8Array = new Uint8Array();
    readNested(reader, (field) => {
      if (field === 1) type = reader.string();
      else if (field === 2) value = reader.bytes();
    });
    if (type === ERROR_INFO_TYPE) Object.assign(fields, readErrorInfo(value));
  };
  readFields(reader, message.length, (field) => {
    if (field === 1) fields.code = CODES[reader.uint32()] ?? "unknown";
    else if (field === 2) fields.message = reader.string();
    else if (field === 3) readDetail();
  });
  return nodeError(fields);
}

function readErrorInfo(message: Uint8Array): Record<string, string> {
  const reader = new BinaryReader(message);
  const fields: Record<string, string> = {};
  let domain = "";
  readFields(reader, message.length, (field) => {
    if (field === 1) fields.reason = reader.string();
    else if (field === 2) domain = reader.string();
    else if (field === 3) readMapEntry(reader, fields);
  });
  return domain === ERROR_DOMAIN ? fields : {};
}
