// Translates positions in the bundle to source files and lines.

/** The bundle's file name, which the engine puts into stack traces. */
export const BUNDLE = "quorate-bundle.js";
const POSITION = /\/quorate-bundle\.js:(\d+):(\d+)/g;
/** A record is a line and column of the bundle, the index of a source, and a line of that source. */
const RECORD_LENGTH = 4;

/** Returns a function that translates every position in a text. The records are sorted by position. */
export function translator({ sources, records }) {
  function locate(line, column) {
    let low = 0;
    let high = records.length / RECORD_LENGTH;
    while (low < high) {
      const middle = (low + high) >> 1;
      const at = middle * RECORD_LENGTH;
      if ((records[at] - line || records[at + 1] - column) <= 0) low = middle + 1;
      else high = middle;
    }
    // The bundler's own helpers come first.
    if (!low) return "native";
    const at = (low - 1) * RECORD_LENGTH;
    return `${sources[records[at + 2]]}:${records[at + 3] + line - records[at]}`;
  }
  return (text) => (text.includes(BUNDLE) ? text.replace(POSITION, (_, line, column) => locate(+line, +column)) : text);
}
