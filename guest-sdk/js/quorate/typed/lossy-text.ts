// Decodes text that may not be UTF-8, with bounded fuel. The engine's native decoder only accepts valid input.

import { fromBytes, fromUtf8 } from "./binary.ts";

const REPLACEMENT = 0xfffd;
const CHUNK_BYTES = 1024;
const CONTINUATION_BYTES_MAX = 3;
/** Repairing a chunk costs up to 10 million units of fuel. */
const REPAIRED_CHUNKS_MAX = 4;

/**
 * Replaces each invalid sequence with U+FFFD, as the Encoding Standard does. After `REPAIRED_CHUNKS_MAX` invalid
 * chunks, the input is taken to have another encoding, and the rest is read as Latin-1, which costs almost nothing.
 */
export function lossyText(bytes: Uint8Array): string {
  let [text, start] = ["", 0];
  for (let repairs = 0; start < bytes.length && repairs < REPAIRED_CHUNKS_MAX;) {
    let end = start + CHUNK_BYTES;
    for (let extra = 0; extra < CONTINUATION_BYTES_MAX && (bytes[end] ?? 0) >> 6 === 0b10; extra++) end++;
    const chunk = bytes.subarray(start, end);
    try {
      text += fromUtf8(fromBytes(chunk));
    } catch {
      text += replacingInvalid(chunk);
      repairs++;
    }
    start = end;
  }
  return text + fromBytes(bytes.subarray(start));
}

function replacingInvalid(bytes: Uint8Array): string {
  const { length } = bytes;
  const points: number[] = [];
  for (let at = 0, count = 0; at < length;) {
    let point = bytes[at++] ?? 0;
    if (point >= 0xc2 && point <= 0xf4) {
      let missing = point < 0xe0 ? 1 : point < 0xf0 ? 2 : 3;
      // The second byte's range excludes overlong forms, surrogates and values above U+10FFFF.
      let low = point === 0xe0 ? 0xa0 : point === 0xf0 ? 0x90 : 0x80;
      let high = point === 0xed ? 0x9f : point === 0xf4 ? 0x8f : 0xbf;
      point &= 0x3f >> missing;
      for (let next; missing && (next = bytes[at] ?? 0) >= low && next <= high; at++, missing--) {
        point = (point << 6) | (next & 0x3f);
        low = 0x80;
        high = 0xbf;
      }
      if (missing) point = REPLACEMENT;
    } else if (point >= 0x80) point = REPLACEMENT;
    points[count++] = point;
  }
  return Reflect.apply(String.fromCodePoint, undefined, points);
}
