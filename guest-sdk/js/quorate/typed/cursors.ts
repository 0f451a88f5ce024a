// The cursors of pages. docs/reference/typed.md specifies their format.

import { type Binary, parseBase64 } from "./binary.ts";
import { invalidArguments, Mismatch } from "./errors.ts";
import { KEY_BYTES_MAX } from "./host.ts";

export type PartType = "string" | "integer" | "boolean";

/** The decoded `after` of a page. In the scan's direction, the page follows `start`, and does not pass `end`. */
export interface Cursors {
  start?: Binary | undefined;
  end?: Binary | undefined;
}

const INTEGER_PART_BYTES = 9;
const BOOLEAN_PART_BYTES = 2;
const TEXT_END = "\0\x01";

function hasParts(position: Binary, parts: readonly PartType[]): boolean {
  let at = 0;
  for (const part of parts) {
    const kind = position[at];
    if (part === "integer" && (kind === "\x01" || kind === "\x03")) at += INTEGER_PART_BYTES;
    else if (part === "boolean" && kind === "\x04") at += BOOLEAN_PART_BYTES;
    else if (part === "string" && kind === "\x02" && (at = position.indexOf(TEXT_END, at)) > 0) at += TEXT_END.length;
    else return false;
  }
  return at === position.length;
}

/** Throws a Rejection unless `after` has only cursors with these parts. `subject` names their table or index. */
export function parseCursors(
  after: unknown,
  { subject, cursorParts }: { subject: string; cursorParts: readonly PartType[] },
  baseBytes: number,
): Cursors {
  const parse = (text: unknown) => {
    if (text === "") return text;
    const position = parseBase64(text);
    if (position && baseBytes + position.length <= KEY_BYTES_MAX && hasParts(position, cursorParts)) return position;
    throw invalidArguments(
      new Mismatch(`expected the \`next\` cursor of a page of ${subject}, or START..END`, ["after"]),
    );
  };
  const [start, end, ...rest] = typeof after === "string" ? after.split("..") : [];
  if (!end || rest.length > 0) return { start: parse(after) };
  return { start: start ? parse(start) : undefined, end: parse(end) };
}
