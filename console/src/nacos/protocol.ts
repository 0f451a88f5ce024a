// Requests to the config and naming plugins: a line of JSON, followed by raw content.
import { type Outcome, query, submit } from "../api/commands";
import { ApiError } from "../api/http";
import { t } from "../i18n";

/** The method that every change calls. */
export const WRITE = "Commands/Submit";

function decode({ kind, payload }: Outcome): [unknown, string] {
  const text = new TextDecoder().decode(payload);
  if (kind !== "reply") {
    if (!/unknown (field|variant)/.test(text)) throw new Error(text);
    throw new ApiError("", t("The group runs an earlier plugin version."), t("Run `quorate-nacos upgrade`."));
  }
  const [line = ""] = text.split("\n", 1);
  return [JSON.parse(line), text.slice(line.length + 1)];
}

/** Returns a query's reply and its content. */
export async function ask<T>(group: string, request: unknown, signal?: AbortSignal): Promise<[T, string]> {
  return decode(await query(group, JSON.stringify(request), {}, signal)) as [T, string];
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
