// The stored record of which indexes are built, and of where their build continues.

import type { Binary } from "./binary.ts";
import type { Store } from "./host.ts";
import type { CompiledIndex } from "./index-definitions.ts";
import { CALL, encodeBinary, INDEX_STATE, readBinary, ROUTES, ROW, textEnd } from "./keys.ts";

export interface IndexState {
  /** The store key at which the build continues, or empty if none is running. */
  readonly cursor: Binary;
  /** Whether each index is built, by its label. */
  readonly built: ReadonlyMap<Binary, boolean>;
}

export const NO_INDEXES: IndexState = { cursor: "", built: new Map() };

/** Returns the empty string for a state with neither a cursor nor an index. */
export function encodeState({ cursor, built }: IndexState): Binary {
  if (!cursor && !built.size) return "";
  const indexes = Array.from(built, ([label, isBuilt]) => label + (isBuilt ? "\x01" : "\0"));
  return encodeBinary(cursor) + indexes.sort().join("");
}

export function decodeState(encoded: Binary): IndexState {
  if (!encoded) return NO_INDEXES;
  const after = (start: number) => {
    const end = textEnd(encoded, start);
    if (end <= start || end < 2) throw new RangeError("the index state is truncated");
    return end;
  };
  const cursorEnd = after(0);
  const built = new Map<Binary, boolean>();
  for (let at = cursorEnd, end; at < encoded.length; at = end + 1) {
    end = after(after(after(at)));
    built.set(encoded.slice(at, end), encoded[end] === "\x01");
  }
  return { cursor: readBinary(encoded, 0, cursorEnd), built };
}

/** Writes ignore a waiting index, and only a built one allows lookups. */
export type Status = "waiting" | "building" | "built";

/** Reads and writes the state for one plugin. It keeps nothing between calls, which can be undone. */
export class IndexStates {
  /** All of the plugin's indexes are built. */
  readonly complete: IndexState;
  /** Means the same as `complete`, but is not stored. */
  readonly absent: IndexState;
  private readonly encodedComplete: Binary;

  constructor(
    private readonly store: Store,
    indexes: readonly CompiledIndex[],
  ) {
    this.complete = { cursor: "", built: new Map(indexes.map(({ label }) => [label, true])) };
    this.absent = { ...this.complete };
    this.encodedComplete = encodeState(this.complete);
  }

  read(): IndexState {
    const encoded = this.store.get(INDEX_STATE);
    if (encoded === undefined) return this.absent;
    return encoded === this.encodedComplete ? this.complete : decodeState(encoded);
  }

  write(state: IndexState): void {
    const encoded = state === this.complete ? this.encodedComplete : encodeState(state);
    if (encoded) this.store.put(INDEX_STATE, encoded);
    else this.store.delete(INDEX_STATE);
  }

  /** Whether a state lists exactly the plugin's definitions. */
  matches({ built }: IndexState): boolean {
    return built.size === this.complete.built.size && [...built.keys()].every((one) => this.complete.built.has(one));
  }

  /** Returns the start of a build of the plugin's indexes, except for those that all `sources` list as built. */
  restarted(...sources: IndexState[]): IndexState {
    const isBuilt = (label: Binary) => sources.every(({ built }) => built.get(label));
    const built = new Map(Array.from(this.complete.built.keys(), (label) => [label, isBuilt(label)]));
    return { cursor: ROUTES, built };
  }

  status(state: IndexState, index: CompiledIndex, route: Binary): Status {
    if (state === this.complete || state === this.absent) return "built";
    const isBuilt = state.built.get(index.label);
    if (isBuilt) return "built";
    if (isBuilt === undefined || state.cursor < ROUTES + route + ROW) return "waiting";
    return state.cursor < ROUTES + route + CALL ? "building" : "built";
  }
}
