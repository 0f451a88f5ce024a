// gRPC's framing: each message follows a compression flag and its length.

import { RESPONSE_BYTES_MAX } from "../wire.js";

const HEADER_BYTES = 5;

export function frame(message: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}

/** Reassembles messages from the chunks of a response. */
export class FrameReader {
  #chunks: Buffer[] = [];
  #bufferedBytes = 0;
  /** Chunks are joined only once they complete a header or a message, which keeps the copying linear. */
  #neededBytes = HEADER_BYTES;

  /** Yields the messages that `chunk` completes. Throws if one is compressed or too large. */
  *read(chunk: Buffer): Generator<Buffer, void> {
    this.#chunks.push(chunk);
    this.#bufferedBytes += chunk.length;
    if (this.#bufferedBytes < this.#neededBytes) return;
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    while (rest.length >= (this.#neededBytes = frameBytes(rest))) {
      yield rest.subarray(HEADER_BYTES, this.#neededBytes);
      rest = rest.subarray(this.#neededBytes);
    }
    this.#chunks = rest.length > 0 ? [rest] : [];
    this.#bufferedBytes = rest.length;
  }
}

/** Returns the size of the first frame, or that of a header if it is not yet known. */
function frameBytes(data: Buffer): number {
  if (data.length < HEADER_BYTES) return HEADER_BYTES;
  if (data[0] !== 0) throw new Error("the response is compressed");
  const messageBytes = data.readUInt32BE(1);
  if (messageBytes > RESPONSE_BYTES_MAX) throw new Error(`the response exceeds ${RESPONSE_BYTES_MAX} bytes`);
  return HEADER_BYTES + messageBytes;
}
