import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { type Load, useLoad } from "../api/load";
import { t } from "../i18n";
import { Button } from "./actions";

export const PAGE_ROWS = 50;

/** A heading, the cell's content, and optionally its style. */
export type Column<T> = [string, (row: T) => ComponentChildren, ("number" | "mono" | "actions")?];

interface TableProps<T> {
  rows: T[] | undefined;
  columns: Column<T>[];
  /** Identifies a row, so that an open dialog stays with its row when the list changes. */
  id: (row: T, index: number) => string | number | undefined;
  empty?: VNode;
}

/** A table, whose rows become blocks on narrow screens. It shows `PAGE_ROWS` rows at a time. */
export function Table<T>({ rows = [], columns, id, empty }: TableProps<T>): VNode | null {
  const [selected, select] = useState(0);
  if (!rows.length) return empty ?? null;
  const last = Math.ceil(rows.length / PAGE_ROWS) - 1;
  const page = Math.min(selected, last);
  return (
    <>
      <div class="table">
        <table>
          <thead>
            <tr>
              {columns.map(([label, , style]) => (
                <th class={style}>{label}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map((row, index) => (
              <tr key={id(row, index)}>
                {columns.map(([label, cell, style]) => (
                  <td class={style} data-label={label}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <Pager page={page} hasNext={page < last} onPage={select} />
    </>
  );
}

/** Navigation between pages, which are numbered from 0. */
export function Pager({
  page,
  hasNext,
  onPage,
}: {
  page: number;
  hasNext: boolean;
  onPage: (page: number) => void;
}): VNode | null {
  if (!page && !hasNext) return null;
  return (
    <div class="row pager">
      <span class="muted">{t("Page {number}", { number: page + 1 })}</span>
      <Button disabled={!page} onClick={() => onPage(page - 1)}>
        {t("Previous")}
      </Button>
      <Button disabled={!hasNext} onClick={() => onPage(page + 1)}>
        {t("Next")}
      </Button>
    </div>
  );
}

/** Loads a list from the server page by page, and returns it with its pager. New `filters` select the first page. */
export function usePages<T extends { nextPageToken?: string }>(
  read: (page: { pageSize: number; pageToken?: string }, signal: AbortSignal) => Promise<T>,
  filters: unknown[],
  refreshMs?: number,
): [Load<T>, VNode] {
  const key = JSON.stringify(filters);
  const [visited, setVisited] = useState({ key, tokens: [] as string[] });
  const tokens = visited.key === key ? visited.tokens : [];
  const load = useLoad(
    (signal) => read({ pageSize: PAGE_ROWS, pageToken: tokens.at(-1) }, signal),
    [key, tokens],
    refreshMs,
  );
  const next = load.data?.nextPageToken ?? "";
  const onPage = (page: number): void => setVisited({ key, tokens: [...tokens, next].slice(0, page) });
  return [load, <Pager page={tokens.length} hasNext={!!next} onPage={onPage} />];
}
