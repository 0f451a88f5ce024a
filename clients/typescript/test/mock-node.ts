// A node that serves `Batch` over HTTP/2, and commands and queries over HTTP/1, on one port.

import { EventEmitter, once } from "node:events";
import { createServer as createHttp1Server } from "node:http";
import { createServer as createHttp2Server, type OutgoingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { createServer, type Socket } from "node:net";
import type { TestContext } from "node:test";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { listen } from "./support.js";

const HEADER_BYTES = 5;

/** A protobuf message, as pairs of field number and value. */
type Fields = [number, bigint | string | Uint8Array | Fields][];

/** A command or query from a stream. */
export interface Received {
  readonly group: string;
  readonly payload: string;
  readonly fields: Map<number, bigint | Buffer>;
  readonly token: string | undefined;
  readonly stream: ServerHttp2Stream;
  reply(payload: string): void;
  fail(reason: string, metadata?: Record<string, string>): void;
  /** Ends the whole stream, with or without a reason. */
  end(reason?: string): void;
}

function encode(fields: Fields): Uint8Array {
  const writer = new BinaryWriter();
  for (const [field, value] of fields) {
    if (typeof value === "bigint") writer.tag(field, WireType.Varint).uint64(value);
    else writer.tag(field, WireType.LengthDelimited).bytes(Array.isArray(value) ? encode(value) : Buffer.from(value));
  }
  return writer.finish();
}

function* decode(message: Buffer): Generator<[number, bigint | Buffer]> {
  for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
    const [field, type] = reader.tag();
    yield [field, type === WireType.Varint ? BigInt(reader.uint64()) : Buffer.from(reader.bytes())];
  }
}

export class MockNode {
  address = "";
  /** How the node treats a new stream. With `http1`, it answers the HTTP/2 preface as an HTTP/1 server does. */
  streams: "accept" | "http1" | "ignore" | "unimplemented" = "accept";
  /** Handles each request from a stream. */
  handle = (request: Received): void => request.reply(request.payload);
  readonly received: Received[] = [];
  /** The payloads of the commands and queries that came over HTTP/1. Each is answered with `http`. */
  readonly fetched: string[] = [];
  readonly messageBytes: number[] = [];
  readonly sockets = new Set<Socket>();
  http2Connections = 0;
  readonly #events = new EventEmitter();

  static async start(t: TestContext): Promise<MockNode> {
    const node = new MockNode();
    const http1 = createHttp1Server((request, response) => {
      const chunks: Buffer[] = [];
      request.on("data", (chunk: Buffer) => chunks.push(chunk));
      request.on("end", () => {
        if (request.url?.startsWith("/v1/")) node.fetched.push(Buffer.concat(chunks).toString());
        const session = '{"session":{"term":"18446744073709551613","number":"1"},"commandsMax":"256"}';
        response.setHeader("quorate-outcome", "reply").end(request.url?.endsWith("OpenSession") ? session : "http");
      });
    });
    const http2 = createHttp2Server().on("stream", (stream, headers) =>
      node.#serve(stream as ServerHttp2Stream, headers.authorization),
    );
    const server = createServer((socket) => {
      node.sockets.add(socket.on("error", () => undefined));
      socket.once("readable", () => {
        const start = socket.read() as Buffer | null;
        if (!start) return;
        socket.unshift(start);
        const isHttp2 = start.toString().startsWith("PRI");
        if (isHttp2) node.http2Connections++;
        (isHttp2 && node.streams !== "http1" ? http2 : http1).emit("connection", socket);
      });
    });
    t.after(() => node.disconnect());
    node.address = await listen(t, server);
    return node;
  }

  disconnect(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  /** Waits until streams have delivered this many requests. */
  async until(count: number): Promise<void> {
    while (this.received.length < count) await once(this.#events, "message");
  }

  #serve(stream: ServerHttp2Stream, token: string | undefined): void {
    stream.on("error", () => undefined);
    const headers = { "content-type": "application/grpc" };
    if (this.streams === "unimplemented") stream.respond({ ...headers, "grpc-status": "12" }, { endStream: true });
    if (this.streams !== "accept") return;
    stream.respond(headers, { waitForTrailers: true });
    const aliases = new Map<unknown, string>();
    let buffered = Buffer.alloc(0);
    stream.on("data", (chunk: Buffer) => {
      buffered = Buffer.concat([buffered, chunk]);
      while (buffered.length >= HEADER_BYTES && buffered.length >= HEADER_BYTES + buffered.readUInt32BE(1)) {
        const message = buffered.subarray(HEADER_BYTES, HEADER_BYTES + buffered.readUInt32BE(1));
        buffered = buffered.subarray(HEADER_BYTES + message.length);
        this.messageBytes.push(message.length);
        for (const [kind, value] of decode(message)) {
          const fields = new Map(decode(value as Buffer));
          if (kind === 1) {
            aliases.set(fields.get(1), String(fields.get(2)));
          } else {
            const request = receive(stream, fields, aliases.get(fields.get(2)) ?? "", token);
            this.received.push(request);
            this.handle(request);
          }
        }
        this.#events.emit("message");
      }
    });
  }
}

function receive(
  stream: ServerHttp2Stream,
  fields: Received["fields"],
  group: string,
  token: Received["token"],
): Received {
  const answer = (result: Fields[number]): void => {
    // Field 99 stands for the additions of a later release.
    const message = encode([[1, [[1, fields.get(1) ?? 0n], [99, "later"], result]]]);
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32BE(message.length, 1);
    if (stream.writable) stream.write(Buffer.concat([header, message]));
  };
  return {
    group,
    payload: String(fields.get(3)),
    fields,
    token,
    stream,
    // The outcome is field 2 of both kinds of response.
    reply: (payload) => answer([2, [[2, [[1, payload]]]]]),
    fail(reason, metadata = {}) {
      const entries = Object.entries(metadata).map(([key, value]): Fields[number] => [
        4,
        [
          [1, key],
          [2, value],
        ],
      ]);
      answer([4, [[3, reason], ...entries]]);
    },
    end(reason) {
      const trailers: OutgoingHttpHeaders = { "grpc-status": "14" };
      if (reason) {
        const detail: Fields = [
          [1, "type.googleapis.com/google.rpc.ErrorInfo"],
          [
            2,
            [
              [1, reason],
              [2, "quorate"],
            ],
          ],
        ];
        trailers["grpc-status-details-bin"] = Buffer.from(encode([[3, detail]])).toString("base64");
      }
      stream.once("wantTrailers", () => stream.sendTrailers(trailers)).end();
    },
  };
}
