// Node.js has undici's `fetch` built in, but not its `Agent`, which is needed for a custom CA.

import { X509Certificate } from "node:crypto";
import { Agent, EnvHttpProxyAgent, fetch, WebSocket } from "undici";
import { BatchTransport } from "../batch/transport.js";
import { invalid } from "../errors.js";
import { type Http, type HttpSettings, listen } from "./http.js";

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

export function createHttp({ ca, useProxy, batch }: HttpSettings): Http {
  const pem = ca === undefined ? undefined : certificates(ca);
  const connect = { timeout: CONNECT_TIMEOUT_MS, ...(pem !== undefined && { ca: pem }) };
  // With HTTP/2, closing a WebSocket's connection would end the requests that share it.
  const settings = { connect, requestTls: connect, allowH2: false, headersTimeout: 0, bodyTimeout: 0 };
  const agent = useProxy ? new EnvHttpProxyAgent({ ...settings, proxyTunnel: true }) : new Agent(settings);
  // Streams would bypass the proxy.
  const batches = batch && !useProxy ? new BatchTransport(pem) : undefined;
  return {
    batches,
    resends: false,
    plainWatchesMax: Infinity,
    async fetch(url, request, onSend) {
      const dispatcher = agent.compose((dispatch) => (options, handler) => {
        // undici calls `onRequestStart` just before it writes a request, on new and reused connections alike.
        const onRequestStart = handler.onRequestStart?.bind(handler);
        handler.onRequestStart = (controller, context) => {
          onSend();
          onRequestStart?.(controller, context);
        };
        return dispatch(options, handler);
      });
      return (await fetch(url, { ...request, redirect: "manual", dispatcher })) as unknown as Response;
    },
    openSocket(url, listener) {
      // undici waits without limit for the node to confirm a close, which would keep the process alive.
      let connection: { destroy(): void } | undefined;
      const dispatcher = agent.compose((dispatch) => (options, handler) => {
        const onRequestUpgrade = handler.onRequestUpgrade?.bind(handler);
        handler.onRequestUpgrade = (controller, status, headers, upgraded) => {
          connection = upgraded;
          onRequestUpgrade?.(controller, status, headers, upgraded);
        };
        return dispatch(options, handler);
      });
      const socket = new WebSocket(url, { dispatcher });
      listen(socket, listener);
      return {
        send: (text) => socket.send(text),
        close() {
          socket.close();
          connection?.destroy();
        },
      };
    },
    close() {
      batches?.close();
      return agent.destroy();
    },
  };
}
