import * as http2 from "node:http2";
import * as net from "node:net";
import * as tls from "node:tls";
import { frame, FrameReader } from "./frames.js";
import { readStatus } from "./messages.js";

const BATCH_PATH = "/quorate.v1.Commands/Batch";
const GRPC = "application/grpc";
/** The default of 64 KiB would make a large reply wait for many round trips. */
const WINDOW_BYTES = 4 * 2 ** 20;
const DEFAULT_PORTS = { plain: 80, tls: 443 };

/** Where to connect, and with which credentials. */
export interface Target {
  readonly origin: string;
  /** PEM certificates that replace the default CAs. */
  readonly ca: string | undefined;
  readonly token: string | undefined;
}

/** The events of a connection. None is reported during a call of its methods. */
export interface Listener {
  /** The peer has accepted the call, or has caught up with what was written. */
  writable(): void;
  /** An exception ends the connection. */
  message(message: Uint8Array): void;
  /** The peer has answered a ping. */
  pong(): void;
  /** The peer is about to close the connection. */
  goaway(): void;
  /** May be reported more than once. Only the first error is the cause. */
  end(error: Error): void;
}

function openSocket({ origin, ca }: Target): net.Socket {
  const url = new URL(origin);
  const host = url.hostname.replace(/^\[|\]$/g, "");
  if (url.protocol === "http:") return net.connect({ host, port: Number(url.port || DEFAULT_PORTS.plain) });
  const servername = net.isIP(host) ? undefined : host;
  return tls.connect({ host, port: Number(url.port || DEFAULT_PORTS.tls), servername, ca, ALPNProtocols: ["h2"] });
}

function statusError(trailers: http2.IncomingHttpHeaders): Error {
  const details = trailers["grpc-status-details-bin"];
  if (typeof details === "string") return readStatus(Buffer.from(details, "base64"));
  return new Error(`the stream ended with gRPC status ${String(trailers["grpc-status"] ?? "missing")}`);
}

/** An HTTP/2 connection with one `Batch` call. It never keeps the process alive: the timer of a pending call does. */
export class Connection {
  /** Whether the peer has accepted the call. Nothing is written earlier, so falling back to HTTP is safe until then. */
  accepted = false;
  readonly #socket: net.Socket;
  readonly #session: http2.ClientHttp2Session;
  readonly #call: http2.ClientHttp2Stream;
  readonly #listener: Listener;

  constructor(target: Target, listener: Listener) {
    this.#listener = listener;
    // Closing a session waits for the peer to read, so the socket is needed to leave a frozen one.
    const socket = (this.#socket = openSocket(target).unref());
    const settings = { initialWindowSize: WINDOW_BYTES, enablePush: false };
    this.#session = http2.connect(target.origin, { createConnection: () => socket, settings });
    this.#session.on("error", (error: Error) => listener.end(error));
    this.#session.on("goaway", () => listener.goaway());
    this.#call = this.#session.request({
      ":method": "POST",
      ":path": BATCH_PATH,
      "content-type": GRPC,
      te: "trailers",
      ...(target.token && { authorization: `Bearer ${target.token}` }),
    });
    const frames = new FrameReader();
    let trailers: http2.IncomingHttpHeaders = {};
    this.#call.on("response", (headers) => this.#guard(() => this.#accept(headers)));
    this.#call.on("data", (chunk: Buffer) =>
      this.#guard(() => {
        for (const message of frames.read(chunk)) listener.message(message);
      }),
    );
    this.#call.on("drain", () => listener.writable());
    // Trailers can overtake buffered data. Their reason covers only the requests that remain unanswered after it.
    this.#call.on("trailers", (received: http2.IncomingHttpHeaders) => (trailers = received));
    this.#call.on("end", () => this.#guard(() => listener.end(statusError(trailers))));
    this.#call.on("error", (error: Error) => listener.end(error));
    this.#call.on("close", () => listener.end(new Error("the connection was closed")));
  }

  get writable(): boolean {
    return this.accepted && this.#call.writable && !this.#call.writableNeedDrain;
  }

  write(message: Uint8Array): void {
    this.#call.write(frame(message));
  }

  ping(): void {
    if (this.#session.destroyed) return;
    this.#session.ping((error) => {
      if (!error) this.#listener.pong();
    });
  }

  close(): void {
    this.#session.destroy();
    this.#socket.destroy();
  }

  #accept(headers: http2.IncomingHttpHeaders & http2.IncomingHttpStatusHeader): void {
    const isGrpc = headers[":status"] === http2.constants.HTTP_STATUS_OK && headers["content-type"]?.startsWith(GRPC);
    if ("grpc-status" in headers) throw statusError(headers);
    if (!isGrpc) throw new Error("the peer refused the stream");
    this.#session.setLocalWindowSize(WINDOW_BYTES);
    this.accepted = true;
    this.#listener.writable();
  }

  /** An exception in an event handler would end the process. */
  #guard(handle: () => void): void {
    try {
      handle();
    } catch (error) {
      this.#listener.end(error instanceof Error ? error : new Error(String(error)));
    }
  }
}
