export interface HttpRequest {
  method: string;
  headers: Record<string, string>;
  body: Uint8Array<ArrayBuffer> | string | null;
  signal: AbortSignal;
}

/** The platform's `fetch`. The import `#platform` selects the implementation. */
export interface Http {
  /** Whether the platform may resend a request on its own when a connection is reset. */
  readonly resends: boolean;
  /** The number of watches over HTTP/1 that still leaves a connection for other calls. */
  readonly plainWatchesMax: number;
  /** Calls `onSend` before any byte of the request can leave. Never follows redirects. */
  fetch(url: string, request: HttpRequest, onSend: () => void): Promise<Response>;
  close(): Promise<void>;
}
