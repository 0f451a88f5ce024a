import { t } from "../i18n";
import { Store } from "../store";
import type { Methods } from "./types";

export type Method = keyof Methods;

/** The deadline of a read. It is short, so that a panel soon reports what it cannot know. */
export const READ_TIMEOUT_MS = 4000;
export const WRITE_TIMEOUT_MS = 60_000;
/** The time after a deadline in which the node can still report why it was missed. */
const GRACE_MS = 3000;
export const TOKEN_KEY = "quorate.token";

/** The error with which the node refused the token, until the user signs in. */
export const signInError = new Store<ApiError | undefined>(undefined);

export class ApiError extends Error {
  /** `reason` is listed in the error reference, or empty if the node did not respond. */
  constructor(
    readonly reason: string,
    message: string,
    readonly remedy = "",
    /** Why the node refused a JWT; empty for other errors. */
    readonly jwt = "",
  ) {
    super(message);
  }
}

export function hasReason(error: unknown, ...reasons: string[]): boolean {
  return error instanceof ApiError && reasons.includes(error.reason);
}

export function parseError(json: string): ApiError {
  const { reason = "", message = "", cure, jwt } = JSON.parse(json) as Record<string, string>;
  return new ApiError(reason, message, cure, jwt);
}

function unreachable(message: string): ApiError {
  return new ApiError(
    "",
    message,
    t("Check the connection, or use another node. A submitted change may have been applied."),
  );
}

interface Options {
  method?: string;
  headers?: Record<string, string>;
  body?: BodyInit;
  signal?: AbortSignal;
  /** Absent for streams, which have no deadline. */
  timeoutMs?: number;
  /** Omits the tab's token, which the node may have refused. */
  anonymous?: boolean;
}

/** Sends a request to the node that served the console. Throws `ApiError`, unless the node or a plugin answered it. */
export async function request(path: string, { timeoutMs, anonymous, ...options }: Options): Promise<Response> {
  const headers = new Headers(options.headers);
  const signals = options.signal ? [options.signal] : [];
  const token = anonymous ? undefined : sessionStorage.getItem(TOKEN_KEY);
  if (token) headers.set("authorization", `Bearer ${token}`);
  if (timeoutMs) {
    headers.set("connect-timeout-ms", String(timeoutMs));
    signals.push(AbortSignal.timeout(timeoutMs + GRACE_MS));
  }
  const init = { method: "POST", ...options, headers, signal: AbortSignal.any(signals) };
  const receive = async (): Promise<Response> => {
    const response = await fetch(`../${path}`, init);
    // The deadline can also pass, or the connection break, in the middle of the body.
    if (timeoutMs) await response.clone().arrayBuffer();
    return response;
  };
  const response = await receive().catch(() => {
    throw unreachable(t("The node did not respond."));
  });
  if (response.ok || response.headers.has("quorate-outcome")) return response;
  if (!response.headers.has("quorate-reason")) {
    throw unreachable(t("A proxy responded with status {status}.", { status: response.status }));
  }
  const error = parseError(await response.text());
  if (response.status === 401 && token === sessionStorage.getItem(TOKEN_KEY)) signInError.set(error);
  throw error;
}

/** Calls a unary method. Reads pass the `signal` of `useLoad`, which also selects the short deadline. */
export async function call<M extends Method>(
  method: M,
  message: Methods[M]["request"],
  signal?: AbortSignal,
): Promise<Methods[M]["response"]> {
  const response = await request(`quorate.v1.${method}`, {
    headers: { "content-type": "application/json" },
    body: JSON.stringify(message),
    timeoutMs: signal ? READ_TIMEOUT_MS : WRITE_TIMEOUT_MS,
    signal,
  });
  return (await response.json()) as Methods[M]["response"];
}

/** Encodes a group name or a plugin reference for a URL path. */
export function namePath(name: string): string {
  const parts = name.split("/");
  // The browser would resolve dot segments, and call another route.
  if (parts.length !== 2 || parts.some((part) => /^\.*$/.test(part))) {
    throw new Error(t("{name} does not have the form tenant/name.", { name }));
  }
  return parts
    .map(encodeURIComponent)
    .join("/")
    .replace(/%3A|%40/g, decodeURIComponent);
}
