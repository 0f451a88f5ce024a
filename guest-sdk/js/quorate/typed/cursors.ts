// The cursors of pages. docs/reference/typed.md specifies their format.

import { type Binary, parseBase64, toUtf8 } from "./binary.ts";
import { invalidArguments, Mismatch } from "./errors.ts";
import { KEY_BYTES_MAX } from "./host.ts";

export type PartType = "string" | "integer" | "boolean";

/** What the cursors of one table or index have in common. */
export interface CursorFormat {
  /** The tag, with its separator. */
  suffix: string;
  parts: readonly PartType[];
}

/** The decoded `after` of a page. In the scan's direction, the page follows `start`, and does not pass `end`. */
export interface Cursors {
  start?: Binary | undefined;
  end?: Binary | undefined;
}

const FNV_OFFSET_BASIS = 0x811c9dc5;
const FNV_PRIME = 0x01000193;
const TAG_DIGITS = 8;

/** `names` are those of the table, and of any index and its fields. */
export function cursorFormat(names: string[], parts: readonly PartType[]): CursorFormat {
  let hash = FNV_OFFSET_BASIS;
  for (const byte of toUtf8(names.join("\0"))) hash = Math.imul(hash ^ byte.charCodeAt(0), FNV_PRIME);
  return { suffix: `~${(hash >>> 0).toString(16).padStart(TAG_DIGITS, "0")}`, parts };
}

export function writeCursor({ suffix }: CursorFormat, position: Binary): string {
  return btoa(position) + suffix;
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

/** Throws a Rejection unless `after` has only cursors of this format. `subject` names their table or index. */
export function parseCursors(
  after: unknown,
  { subject, cursors: { suffix, parts } }: { subject: string; cursors: CursorFormat },
  baseBytes: number,
): Cursors {
  const parse = (text: unknown) => {
    if (text === "") return text;
    const position = parseBase64(
      typeof text === "string" && text.endsWith(suffix) ? text.slice(0, -suffix.length) : text,
    );
    if (position && baseBytes + position.length <= KEY_BYTES_MAX && hasParts(position, parts)) return position;
    throw invalidArguments(
      new Mismatch(`expected the \`next\` cursor of a page of ${subject}, or START..END`, ["after"]),
    );
  };
  const [start, end, ...rest] = typeof after === "string" ? after.split("..") : [];
  if (!end || rest.length > 0) return { start: parse(after) };
  return { start: start ? parse(start) : undefined, end: parse(end) };
}
