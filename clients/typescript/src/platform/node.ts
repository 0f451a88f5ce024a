// Node.js has undici's `fetch` built in, but not its `Agent`, which is needed for a custom CA.

import { X509Certificate } from "node:crypto";
import { Agent, EnvHttpProxyAgent, fetch } from "undici";
import { invalid } from "../errors.js";
import type { Http } from "./http.js";

const CONNECT_TIMEOUT_MS = 2_000;

/** Node.js silently ignores a CA that it cannot parse. */
function certificates(ca: string | Uint8Array): string {
  const pem = (typeof ca === "string" ? ca : new TextDecoder().decode(ca)).trim();
  try {
    new X509Certificate(pem);
  } catch {
    throw invalid("`tls.ca` contains no PEM certificate", "pass the contents of the CA's file, not its path");
  }
  return pem;
}

export function createHttp(ca: string | Uint8Array | undefined, useProxy: boolean): Http {
  const connect = { timeout: CONNECT_TIMEOUT_MS, ...(ca !== undefined && { ca: certificates(ca) }) };
  const settings = { connect, requestTls: connect, headersTimeout: 0, bodyTimeout: 0 };
  const agent = useProxy ? new EnvHttpProxyAgent(settings) : new Agent(settings);
  return {
    resends: false,
    plainWatchesMax: Infinity,
    async fetch(url, request, onSend) {
      const dispatcher = agent.compose((dispatch) => (options, handler) => {
        // undici calls `onConnect` just before it writes a request, on new and reused connections alike.
        const onConnect = handler.onConnect?.bind(handler);
        handler.onConnect = (abort) => {
          onSend();
          onConnect?.(abort);
        };
        return dispatch(options, handler);
      });
      return (await fetch(url, { ...request, redirect: "manual", dispatcher })) as unknown as Response;
    },
    close: () => agent.destroy(),
  };
}
