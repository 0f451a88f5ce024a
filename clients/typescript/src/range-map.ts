// Maps routing keys to ranges. Does no I/O. Positions are in hexadecimal, which sorts like the bytes.

// Web Crypto is asynchronous, and missing on pages that are served without TLS.
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { QuorateError } from "./errors.js";
import { fromBase64 } from "./wire.js";

const HASH_BYTES = 8;

/** A routing key. `before` selects the positions directly below it, or the last range if the key is empty. */
export interface Route {
  readonly key: Uint8Array;
  readonly before: boolean;
}

/** The fields of `ListRangesResponse` that routing needs. */
export interface ListedRanges {
  sharding?: { partitioning?: string };
  ranges?: { name: string; bounds?: { start?: string } }[];
  nextPageToken?: string;
  mapVersion?: string;
}

export function routeParameters(route: Route | undefined): Record<string, string> {
  return route ? { key_hex: bytesToHex(route.key), ...(route.before && { before: "true" }) } : {};
}

/** Returns the ID in a range's name, `tenant/name:ID`, or `undefined` for a group's name. */
export function rangeId(name: string): bigint | undefined {
  const id = /:(\d+)$/.exec(name)?.[1];
  return id === undefined ? undefined : BigInt(id);
}

/** Covers every key, but may be out of date. */
export class RangeMap {
  readonly #group: string;
  readonly #hashed: boolean;
  /** Each ends where the next one starts. Empty if the group is not sharded. */
  readonly #intervals: { start: string; name: string }[];

  constructor(group: string, { sharding, ranges = [] }: ListedRanges) {
    this.#group = group;
    this.#hashed = sharding?.partitioning === "PARTITIONING_HASHED";
    this.#intervals = ranges.flatMap(({ name, bounds }) =>
      bounds ? [{ start: bytesToHex(fromBase64(bounds.start ?? "")), name }] : [],
    );
    const known = this.#hashed || sharding?.partitioning === "PARTITIONING_ORDERED";
    if (sharding && (!known || this.#intervals[0]?.start !== "")) {
      const message = "the node returned a range map that this client cannot use";
      throw new QuorateError("INTERNAL", message, "the node runs a later release", "upgrade this library");
    }
  }

  owner(route: Route): string {
    return this.#intervals[this.#index(route)]?.name ?? this.#group;
  }

  /** Applies the redirect in an error's metadata, if it has one that is news to this map. */
  redirect(route: Route, refusedBy: string, metadata: QuorateError["metadata"]): void {
    // A node omits a very long end. The neighbor then gets the whole interval, and refuses the rest.
    const { range_end: end = "", neighbor } = metadata;
    let index = this.#index(route);
    const interval = this.#intervals[index];
    if (interval?.name !== refusedBy || !neighbor || this.#isBelow(route)(end)) return;
    if (end > interval.start) this.#intervals.splice(++index, 0, { start: end, name: neighbor });
    else interval.name = neighbor;
    if (this.#intervals[index + 1]?.name === neighbor) this.#intervals.splice(index + 1, 1);
  }

  #index(route: Route): number {
    const isBelow = this.#isBelow(route);
    let [low, high] = [0, this.#intervals.length];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if (isBelow(this.#intervals[middle]?.start ?? "")) high = middle;
      else low = middle;
    }
    return low;
  }

  #isBelow({ key, before }: Route): (border: string) => boolean {
    const position = (this.#hashed ? bytesToHex(sha256(key).subarray(0, HASH_BYTES)) : "") + bytesToHex(key);
    return (border) => (before ? key.length > 0 && position <= border : position < border);
  }
}
