import type { VNode } from "preact";
import { ApiError, call } from "../api/http";
import { refresh, useLoad } from "../api/load";
import type { ListTablesResponse, TableIndex } from "../api/types";
import { count } from "../format";
import { t } from "../i18n";
import { href, navigate, route, useParameter } from "../router";
import { Badge, Button, Card, Empty, Loaded, Select, Table } from "../ui";
import { Rows } from "./rows";

/** An index with the name of its table. */
type Index = TableIndex & { table?: string };

function indexesOf({ tables = [] }: ListTablesResponse): Index[] {
  return tables.flatMap(({ name, indexes = [] }) => indexes.map((index) => ({ ...index, table: name })));
}

/** Identifies what the rows come from: `TABLE`, `TABLE.INDEX` or `TABLE.INDEX.violations`. */
function sourceOf({ table = "", name = "" }: Index, violations = false): string {
  return `${table}.${name}${violations ? ".violations" : ""}`;
}

function sourceHref(source: string): string {
  const { path, query } = route.get();
  return href(path, { source, key: query.get("key") ?? undefined });
}

/** The Data tab. It does not poll, because reading data costs the tenant fuel. */
export function Data({ name }: { name: string }): VNode {
  const load = useLoad((signal) => call("Tables/List", { group: name }, signal), [name], 0);
  if (load.error instanceof ApiError && load.error.reason === "NO_TABLES") {
    return (
      <Empty title={t("No tables")}>
        <p>{t("Only typed plugins and kv store their data in tables.")}</p>
        <small>{load.error.message}</small>
      </Empty>
    );
  }
  if (load.data && !load.data.tables) {
    return <Empty title={t("No tables")}>{t("The plugin declares no tables.")}</Empty>;
  }
  return <Loaded load={load}>{(listed) => <Tables name={name} listed={listed} />}</Loaded>;
}

function Tables({ name, listed }: { name: string; listed: ListTablesResponse }): VNode {
  const [chosen] = useParameter("source");
  const { tables = [] } = listed;
  const options = tables.flatMap(({ name: table = "", indexes = [] }): [string, string][] => [
    [table, table],
    ...indexes.flatMap((index): [string, string][] => [
      [sourceOf({ ...index, table }), t("{table}: index {index}", { table, index: index.name })],
      [sourceOf({ ...index, table }, true), t("{table}: violations of {index}", { table, index: index.name })],
    ]),
  ]);
  const source = options.some(([option]) => option === chosen) ? chosen : (tables[0]?.name ?? "");
  const [table, index, violations] = source.split(".");
  const definition = tables.find((listed) => listed.name === table);
  const fields = violations ? undefined : definition?.indexes?.find(({ name }) => name === index)?.fields;
  return (
    <>
      <Card
        title={t("Rows")}
        description={t("Ordered by routing key, and then by {order}.", {
          order: fields?.join(", ") ?? t("key: {type}", { type: definition?.keyType }),
        })}
        actions={
          <>
            <Select
              name="source"
              label={t("Table")}
              options={options}
              value={source}
              onChange={(next) => navigate(sourceHref(next))}
            />
            <Button onClick={refresh}>{t("Refresh")}</Button>
          </>
        }
      >
        <Rows key={source} source={{ group: name, table, index, violations: !!violations }} />
      </Card>
      {indexesOf(listed).length > 0 && <Indexes name={name} first={listed} />}
    </>
  );
}

/** Adds the status of the other ranges to that of the first. */
async function indexStatus(group: string, first: ListTablesResponse, signal: AbortSignal): Promise<Index[]> {
  const indexes = indexesOf(first);
  for (let page = first; page.nextPageToken;) {
    page = await call("Tables/List", { group, pageToken: page.nextPageToken }, signal);
    const inRange = indexesOf(page);
    for (const index of indexes) {
      // During an upgrade, a range may not have the index yet.
      const status = inRange.find((other) => sourceOf(other) === sourceOf(index)) ?? { building: true };
      if (status.building) index.building = true;
      if (status.violationsPartial) index.violationsPartial = true;
      index.violations = String(BigInt(index.violations ?? 0) + BigInt(status.violations ?? 0));
    }
  }
  return indexes;
}

function Indexes({ name, first }: { name: string; first: ListTablesResponse }): VNode {
  const load = useLoad((signal) => indexStatus(name, first, signal), [name, first], 0);
  const violations = (index: Index): VNode => {
    const found = count(index.violations);
    const text = index.violationsPartial ? t("{count} or more", { count: found }) : found;
    return text === "0" ? <>{text}</> : <a href={sourceHref(sourceOf(index, true))}>{text}</a>;
  };
  return (
    <Card title={t("Indexes")} description={t("A violation is a row that is a duplicate, or whose entry is too long.")}>
      <Loaded load={load}>
        {(indexes) => (
          <Table
            rows={indexes}
            id={(index) => sourceOf(index)}
            columns={[
              [t("Table"), ({ table }) => table],
              [
                t("Index"),
                (index) => (
                  <>
                    <a href={sourceHref(sourceOf(index))}>{index.name}</a>{" "}
                    {index.unique && <Badge>{t("Unique")}</Badge>}
                  </>
                ),
              ],
              [t("Fields"), ({ fields }) => fields?.join(", "), "mono"],
              [
                t("Status"),
                ({ building }) => (
                  <Badge tone={building ? "warning" : "good"}>{building ? t("Building") : t("Built")}</Badge>
                ),
              ],
              [t("Violations"), violations, "number"],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
