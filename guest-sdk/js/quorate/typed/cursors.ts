// The cursors of pages. docs/reference/typed.md specifies their format.

import { type Binary, parseBase64, toUtf8, u32 } from "./binary.ts";
import { invalidArguments, Mismatch } from "./errors.ts";
import { KEY_BYTES_MAX } from "./host.ts";

export type PartType = "string" | "integer" | "boolean";

/** What the cursors of one table or index have in common. */
export interface CursorFormat {
  /** Tells an index from others whose fields have the same types. A table has none. */
  tag: Binary;
  parts: readonly PartType[];
}

/** The decoded `after` of a page. In the scan's direction, the page follows `start`, and does not pass `end`. */
export interface Cursors {
  start?: Binary | undefined;
  end?: Binary | undefined;
}

const FNV_OFFSET_BASIS = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

/** `names` are those of the table, the index and its fields. */
export function indexCursors(names: string[], parts: readonly PartType[]): CursorFormat {
  let hash = FNV_OFFSET_BASIS;
  for (const byte of toUtf8(names.join("\0"))) hash = Math.imul(hash ^ byte.charCodeAt(0), FNV_PRIME);
  return { tag: u32(hash >>> 0), parts };
}

export function writeCursor({ tag }: CursorFormat, position: Binary): string {
  return btoa(position + tag);
}

const INTEGER_PART_BYTES = 9;
const BOOLEAN_PART_BYTES = 2;
const TEXT_END = "\0\x01";

/** Returns the position in a decoded cursor, unless it has another format. Older SDKs wrote no tag. */
function positionOf(position: Binary, { tag, parts }: CursorFormat): Binary | undefined {
  let at = 0;
  for (const part of parts) {
    const kind = position[at];
    if (part === "integer" && (kind === "\x01" || kind === "\x03")) at += INTEGER_PART_BYTES;
    else if (part === "boolean" && kind === "\x04") at += BOOLEAN_PART_BYTES;
    else if (part === "string" && kind === "\x02" && (at = position.indexOf(TEXT_END, at)) > 0) at += TEXT_END.length;
    else return undefined;
  }
  return at === position.length || (tag && position.slice(at) === tag) ? position.slice(0, at) : undefined;
}

/** Throws a Rejection unless `after` has only cursors of this format. `subject` names their table or index. */
export function parseCursors(
  after: unknown,
  { subject, cursors }: { subject: string; cursors: CursorFormat },
  baseBytes: number,
): Cursors {
  const parse = (text: unknown) => {
    if (text === "") return text;
    const decoded = parseBase64(text);
    const position = decoded && positionOf(decoded, cursors);
    if (position && baseBytes + position.length <= KEY_BYTES_MAX) return position;
    throw invalidArguments(
      new Mismatch(`expected the \`next\` cursor of a page of ${subject}, or START..END`, ["after"]),
    );
  };
  const [start, end, ...rest] = typeof after === "string" ? after.split("..") : [];
  if (!end || rest.length > 0) return { start: parse(after) };
  return { start: start ? parse(start) : undefined, end: parse(end) };
}
