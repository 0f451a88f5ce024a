import { type Attribution, type Head, sameVersion } from "./model";

/** An entry of the plugin's history. Except for a creation, it holds the version from before the change. */
export interface Past extends Attribution {
  id: number;
  change: "created" | "updated" | "removed";
  at_ms: number;
  head: Head;
}

/** A version or a deletion, with the user who made it. */
export interface Moment {
  key: string;
  timeMs: number;
  /** Absent for a deletion. */
  head?: Head;
  /** The entry that holds the content. Absent for the published version. */
  pastId?: number;
  /** Absent if the entry that recorded it has expired. */
  writer?: Past;
}

/**
 * Converts the first `limit` entries, newest first, to versions. The author of each is in the next older entry, so pass
 * one more entry than `limit`. Pass `published` for the first page only.
 */
export function timeline(entries: Past[], limit: number, published?: Head): Moment[] {
  const version = (head: Head, writer?: Past, pastId?: number): Moment => ({
    key: `${head.id}@${head.modified_ms}`,
    timeMs: head.modified_ms,
    head,
    pastId,
    writer,
  });
  const moments = entries.slice(0, limit).flatMap((entry, index): Moment[] => {
    if (entry.change === "created") return [];
    const replaced = version(entry.head, entries[index + 1], entry.id);
    return entry.change === "removed"
      ? [{ key: String(entry.id), timeMs: entry.at_ms, writer: entry }, replaced]
      : [replaced];
  });
  // The history is read later than the published version, which it may already show as replaced.
  if (!published || moments.some(({ head }) => sameVersion(head, published))) return moments;
  return [version(published, entries[0]), ...moments];
}
