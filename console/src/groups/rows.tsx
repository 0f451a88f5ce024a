import type { VNode } from "preact";
import { call } from "../api/http";
import { useDebounced } from "../api/load";
import type { ScanTableRequest, ScanTableResponse, TableRow } from "../api/types";
import { display, download, fromBase64, fromText, toBase64 } from "../bytes";
import { NONE } from "../format";
import { t } from "../i18n";
import { useParameter } from "../router";
import { Badge, Button, Checkbox, type Column, Empty, Input, Loaded, Notice, Table, Time, usePages } from "../ui";

const VALUE_CHARACTERS_MAX = 1000;
/** The number of the server's pages that are joined before a short page is shown. */
const CALLS_MAX = 20;

/** Joins the server's pages, which end early at the border of a range or after a fixed amount of work. */
export async function fillPage(request: ScanTableRequest, signal: AbortSignal): Promise<ScanTableResponse> {
  const rows: TableRow[] = [];
  let { pageToken, pageSize = 0 } = request;
  let indexBuilding = false;
  for (let calls = 0; calls < CALLS_MAX && pageSize > 0; calls++) {
    const page = await call("Tables/Scan", { ...request, pageToken, pageSize }, signal);
    rows.push(...(page.rows ?? []));
    pageSize -= page.rows?.length ?? 0;
    pageToken = page.nextPageToken;
    indexBuilding ||= !!page.indexBuilding;
    if (!pageToken) break;
  }
  return { rows, nextPageToken: pageToken, indexBuilding };
}

/** A text field for a query parameter, and its settled value unless that is empty. */
function useFilter(name: string, label: string, hint?: string): [string | undefined, VNode] {
  const [value, set] = useParameter(name);
  const input = (
    <Input name={name} label={label} hint={hint} value={value} onInput={(event) => set(event.currentTarget.value)} />
  );
  return [useDebounced(value) || undefined, input];
}

/** The filters and pages of a table or an index. Keys and values are JSON, which is shown without being parsed. */
export function Rows({ source }: { source: ScanTableRequest }): VNode {
  const [key, keyInput] = useFilter("key", t("Routing key"));
  const [prefix, prefixInput] = useFilter("prefix", t("Prefix"), t('For example: ada, 7 or ["ada", 7]'));
  const [gte, gteInput] = useFilter("gte", t("At or above"));
  const [lte, lteInput] = useFilter("lte", t("At or below"));
  const [order, setOrder] = useParameter("order");
  const reverse = order === "descending";
  const request = { ...source, routingKey: key && toBase64(fromText(key)), prefix, gte, lte, reverse };
  const [load, pager] = usePages((page, signal) => fillPage({ ...request, ...page }, signal), [request], 0);
  return (
    <div class="stack">
      <div class="fields">
        {keyInput}
        {prefixInput}
        {gteInput}
        {lteInput}
      </div>
      <Checkbox
        name="reverse"
        label={t("Descending")}
        checked={reverse}
        onInput={() => setOrder(reverse ? "" : "descending")}
      />
      <Loaded load={load}>
        {({ rows = [], nextPageToken, indexBuilding }) => (
          <>
            {indexBuilding && (
              <Notice tone="warning">
                {t("The index is still being built, so the rows of some routing keys are missing.")}
              </Notice>
            )}
            <Table
              rows={rows}
              id={(_, index) => index}
              columns={columns(rows)}
              empty={<Empty title={t("No rows")}>{nextPageToken && t("The search continues on the next page.")}</Empty>}
            />
          </>
        )}
      </Loaded>
      {pager}
    </div>
  );
}

/** Returns the columns that are not empty in every row. */
function columns(rows: TableRow[]): Column<TableRow>[] {
  const all: [keyof TableRow, Column<TableRow>][] = [
    ["routingKey", [t("Routing key"), ({ routingKey }) => display(fromBase64(routingKey)) || NONE, "mono"]],
    ["indexValues", [t("Index"), ({ indexValues }) => indexValues, "mono"]],
    ["key", [t("Key"), ({ key }) => key, "mono"]],
    ["value", [t("Value"), (row) => <Value row={row} />, "mono"]],
    ["expiresMs", [t("Expires"), ({ expiresMs }) => <Time ms={expiresMs} />]],
  ];
  return all.filter(([field]) => rows.some((row) => row[field])).map(([, column]) => column);
}

function Value({ row: { value = "", error } }: { row: TableRow }): VNode {
  return (
    <>
      {value.slice(0, VALUE_CHARACTERS_MAX)}
      {value.length > VALUE_CHARACTERS_MAX && (
        <>
          … <Button onClick={() => download("row.json", fromText(value))}>{t("Download all")}</Button>
        </>
      )}
      {error && (
        <small>
          <Badge tone="bad">{t("Not decoded")}</Badge> {error}
        </small>
      )}
    </>
  );
}
