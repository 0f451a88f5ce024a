// Requests to the config and naming plugins: a line of JSON, followed by raw content.
import { type Outcome, query, queryOrStale, submit } from "../api/commands";
import { ApiError } from "../api/http";
import { t } from "../i18n";
import { Store } from "../store";

/** The method that every change calls. */
export const WRITE = "Commands/Submit";

/** Leaves some of the browser's six connections to the rest of the page. */
const REQUESTS_IN_FLIGHT = 4;

export type Answer<T> = [reply: T, content: string, stale: boolean];

/** Whether a plugin refused a request because its version predates it. */
export function isOutdated({ kind, payload }: Outcome): boolean {
  return kind !== "reply" && /unknown (field|variant)/.test(new TextDecoder().decode(payload));
}

export class Outdated extends ApiError {}

/** A rejection is plain text, or JSON with a code and a message. */
function rejectionMessage(text: string): string {
  try {
    return (JSON.parse(text) as { message?: string }).message ?? text;
  } catch {
    return text;
  }
}

export function decode(outcome: Outcome): [unknown, string] {
  const text = new TextDecoder().decode(outcome.payload);
  if (outcome.kind !== "reply") {
    if (!isOutdated(outcome)) throw new Error(rejectionMessage(text));
    throw new Outdated("", t("The group runs an earlier plugin version."), t("Run `quorate-nacos upgrade`."));
  }
  const [line = ""] = text.split("\n", 1);
  return [JSON.parse(line), text.slice(line.length + 1)];
}

/** The groups that lacked a quorum. They are read locally, so that not every query waits for its deadline. */
export const staleGroups = new Store<string[]>([]);

function markStale(group: string, stale: boolean): void {
  const others = staleGroups.get().filter((name) => name !== group);
  staleGroups.set(stale ? [...others, group] : others);
}

/** Returns the reason to disable changes, if the group is stale. */
export function quorumObstacle(group: string): string | undefined {
  return staleGroups.get().includes(group) ? t("Changes need a quorum of the group.") : undefined;
}

/** Checks the stale groups one at a time, and returns whether one of them has a quorum again. */
export async function recheckQuorums(signal: AbortSignal): Promise<boolean> {
  let recovered = false;
  for (const group of staleGroups.get()) {
    if (await query(group, '"namespaces"', {}, signal).catch(() => undefined)) {
      markStale(group, false);
      recovered = true;
    }
  }
  return recovered;
}

/** Returns a query's reply, its content, and whether they may be stale. */
export async function ask<T>(group: string, request: unknown, signal?: AbortSignal): Promise<Answer<T>> {
  const body = JSON.stringify(request);
  if (staleGroups.get().includes(group)) {
    return [...decode(await query(group, body, { consistency: "local" }, signal)), true] as Answer<T>;
  }
  const { stale = false, ...outcome } = await queryOrStale(group, body, {}, signal);
  if (stale) markStale(group, true);
  return [...decode(outcome), stale] as Answer<T>;
}

/** Returns a query's reply, or `undefined` if the plugin's version predates the query. */
export async function ifSupported<T>(answer: Promise<Answer<T>>): Promise<T | undefined> {
  try {
    return (await answer)[0];
  } catch (error) {
    if (error instanceof Outdated) return undefined;
    throw error;
  }
}

/** The plugin refused a command, and changed nothing. */
export class Refusal extends Error {}

export async function change(group: string, command: object, content = ""): Promise<void> {
  const [reply] = decode(await submit(group, `${JSON.stringify(command)}\n${content}`));
  const { refused } = reply as { refused?: { reason: string; why: string } };
  if (!refused) return;
  const conflict = t(
    "Nothing was saved: this name is already in use, or another user has changed or deleted the version.",
  );
  throw new Refusal(refused.reason === "conflict" ? conflict : refused.why);
}

/** Maps items to the results of their requests, a few at a time. */
export async function inBatches<T, R>(items: T[], run: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let start = 0; start < items.length; start += REQUESTS_IN_FLIGHT) {
    results.push(...(await Promise.all(items.slice(start, start + REQUESTS_IN_FLIGHT).map(run))));
  }
  return results;
}

/** The pattern for a search field: a substring, unless the user wrote wildcards. */
export function pattern(text: string): string | undefined {
  const trimmed = text.trim();
  if (!trimmed) return undefined;
  return trimmed.includes("*") ? trimmed : `*${trimmed}*`;
}

export interface PageRequest {
  pageSize: number;
  pageToken?: string;
}

export interface Rows<T> {
  rows: T[];
  nextPageToken?: string;
}

/** Fills a page. A plugin bounds the work of each search, so it may return few or no rows before the end. */
export async function fillPage<T>(
  { pageSize, pageToken }: PageRequest,
  search: (position: { limit: number; after: unknown }) => Promise<{ rows: T[]; after?: unknown }>,
): Promise<Rows<T>> {
  const rows: T[] = [];
  let after: unknown = pageToken ? JSON.parse(pageToken) : undefined;
  do {
    const found = await search({ limit: pageSize - rows.length, after });
    rows.push(...found.rows);
    after = found.after;
  } while (after && rows.length < pageSize);
  return { rows, nextPageToken: after ? JSON.stringify(after) : undefined };
}
