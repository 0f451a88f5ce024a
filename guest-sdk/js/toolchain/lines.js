// Reduces a source map to the table that runtime/stack.js searches.

import { decode } from "@jridgewell/sourcemap-codec";

/** Returns the table for `code` after `edits`, which are sorted and keep every line number. */
export function lineTable(code, { sources, mappings }, edits) {
  const records = [];
  let lineStart = 0;
  let nextEdit = 0;
  /** @type {{ source: number, distance: number } | undefined} */
  let last;
  for (const [line, segments] of decode(mappings).entries()) {
    let shift = 0;
    for (const [index, [column, source, sourceLine]] of /** @type {number[][]} */ (segments).entries()) {
      for (; edits[nextEdit]?.end <= lineStart + column; nextEdit++) {
        const { start, end, text } = edits[nextEdit];
        if (start >= lineStart) shift += text.length - (end - start);
      }
      // One record covers all lines that advance in step with their source.
      if (source === undefined || (source === last?.source && sourceLine - line === last.distance)) continue;
      // In packages, the line of the statement is precise enough.
      if (index > 0 && source === last?.source && sources[source].startsWith("node_modules/")) continue;
      last = { source, distance: sourceLine - line };
      records.push(line + 1, index ? column + shift + 1 : 0, source, sourceLine + 1);
    }
    lineStart = code.indexOf("\n", lineStart) + 1;
  }
  return { sources, records };
}
