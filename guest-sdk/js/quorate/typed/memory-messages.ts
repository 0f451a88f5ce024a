// Messages and their answers in unit tests.

import { NO_BYTES, textOrEmpty, toBytes } from "./binary.ts";
import { invalid } from "./errors.ts";
import { encodeContent, ENDPOINT_PREFIX, type HttpBody, type HttpContent, splitHttp } from "./http.ts";
import { lossyText } from "./lossy-text.ts";
import { PAYLOAD_BYTES_MAX, type RawOutcome, type Replies } from "./outcomes.ts";
import { parseRequest, serialize, stringify } from "./requests.ts";

const COMMAND_BYTES_MAX = 64 * 1024;
const NAME = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?";
const DESTINATION = new RegExp(`^(${ENDPOINT_PREFIX}|${NAME}/)?${NAME}$`);

/** An HTTP request, as its endpoint receives it. */
export interface TestRequest extends HttpBody {
  method: string;
  path: string;
  /** By lowercase name, without those that a gateway adds. */
  headers: Partial<Record<string, string>>;
}

export interface TestResponse extends HttpContent {
  status: number;
}

/** A message that has no outcome yet. Arguments are plain JSON. */
export interface SentMessage {
  /** `NAME`, `TENANT/NAME` or `endpoint:NAME`. */
  to: string;
  /** The sending routing key. */
  origin: string;
  /** The receiving routing key. */
  key: string;
  /** Present in a message to a group. */
  command?: { method: string; args: Record<string, unknown> };
  /** Present in a message to an endpoint. */
  request?: TestRequest;
  callback?: { method: string; args: Record<string, unknown> };
}

/** An outcome with native values. The result of an HTTP call is a `TestResponse`. */
export type TestOutcome =
  | { status: "applied"; result?: unknown }
  | { status: "rejected"; rejection: { code: string; message?: string; data?: unknown } }
  | { status: "unknown" };

export interface Pending {
  view: SentMessage;
  origin: Uint8Array;
  command: Uint8Array;
  tag: Uint8Array;
}

export type RawAnswer = [outcome: RawOutcome, payload: Uint8Array];

const lowercase = (headers: Record<string, string> = {}) =>
  Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]));

function decodeRequest(command: Uint8Array): TestRequest {
  const [head, body] = splitHttp(command);
  const { method, path, headers } = head as { method: string; path: string; headers?: Record<string, string> };
  return { method, path, headers: lowercase(headers), ...body };
}

/** Throws for a message on which a node would trap. */
export function pending(
  origin: Uint8Array,
  to: string,
  key: Uint8Array,
  command: Uint8Array,
  tag: Uint8Array,
): Pending {
  if (!DESTINATION.test(to)) {
    throw new TypeError(
      `invalid destination \`${to}\`: a name has 1 to 63 lowercase letters, digits and inner hyphens`,
    );
  }
  if (command.length > COMMAND_BYTES_MAX) throw new RangeError(`a message exceeds ${COMMAND_BYTES_MAX} bytes`);
  const view: SentMessage = { to, origin: lossyText(origin), key: lossyText(key) };
  if (to.startsWith(ENDPOINT_PREFIX)) view.request = decodeRequest(command);
  else view.command = parseRequest(command, textOrEmpty);
  if (tag.length) view.callback = parseRequest(tag, textOrEmpty);
  return { view, origin, command, tag };
}

/** Truncates a long body, as the gateway does. */
export function encodeResponse(response: TestResponse): Uint8Array {
  const [headers, body] = encodeContent(response);
  const head = { status: response.status, headers: lowercase(headers) };
  const whole = `${stringify(head)}\n${body}`;
  if (whole.length <= PAYLOAD_BYTES_MAX) return toBytes(whole);
  return toBytes(`${stringify({ ...head, truncated: true })}\n${body}`.slice(0, PAYLOAD_BYTES_MAX));
}

export function encodeOutcome(outcome: TestOutcome, { name, encode, rejections }: Replies): RawAnswer {
  try {
    if (outcome.status === "unknown") return ["unknown", NO_BYTES];
    if (outcome.status === "applied") {
      return ["reply", encode ? encode(outcome.result) : encodeResponse(outcome.result as TestResponse)];
    }
    const { code, message = code, data } = outcome.rejection;
    return ["rejection", serialize({ code, message, data: rejections?.get(code)?.encode(data) ?? data })];
  } catch (error) {
    throw invalid(`outcome of ${name}`, error);
  }
}

/** Applies a node's limit on replies and rejections. */
export function limited([outcome, payload]: RawAnswer): RawAnswer {
  if (outcome === "reply" && payload.length > PAYLOAD_BYTES_MAX) return ["long-reply", NO_BYTES];
  return [outcome, payload.subarray(0, PAYLOAD_BYTES_MAX)];
}
