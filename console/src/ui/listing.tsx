import type { ComponentChildren, VNode } from "preact";
import { call, type Method } from "../api/http";
import { useDebounced } from "../api/load";
import type { Coverage, Methods } from "../api/types";
import { count } from "../format";
import { t } from "../i18n";
import { useParameter } from "../router";
import { Empty, Loaded, Notice, Requires } from "./feedback";
import { Search } from "./fields";
import { Card } from "./layout";
import { usePages } from "./table";

/** Names the nodes whose data is missing from a response. */
export function Missing({ coverage }: { coverage?: Coverage }): VNode | null {
  const nodes = coverage?.missing
    ?.map(({ node, reason = "" }) => `${t("Node {id}", { id: node })} (${reason})`)
    .join(", ");
  return nodes ? <Notice tone="warning">{t("Incomplete: no data from {nodes}.", { nodes })}</Notice> : null;
}

type SearchMethod = Method & `Monitor/${"Groups" | "Plugins" | "Consumers" | "Tenants" | "Tokens" | "Audit"}`;

interface Props<M extends SearchMethod> {
  method: M;
  filters?: Methods[M]["request"];
  title?: string;
  /** Further filter controls. */
  controls?: ComponentChildren;
  empty: VNode;
  children: (page: Methods[M]["response"]) => ComponentChildren;
}

/** A card with a list that the server searches and pages. */
export function Listing<M extends SearchMethod>(props: Props<M>): VNode {
  return (
    <Requires method={props.method}>
      <Results {...props} />
    </Requires>
  );
}

function Results<M extends SearchMethod>({ method, filters, title, controls, empty, children }: Props<M>): VNode {
  const [search, setSearch] = useParameter("search");
  const contains = useDebounced(search.trim());
  const request = { ...filters, contains };
  const [load, pager] = usePages((page, signal) => call(method, { ...request, ...page }, signal), [method, request]);
  const total = load.data ? t("{count} in total", { count: count(load.data.total) }) : t("Loading");
  const noMatches = <Empty title={t("No matches")}>{t("Change or clear the search.")}</Empty>;
  return (
    <Card
      title={title ?? total}
      description={title && total}
      actions={
        <>
          {controls}
          <Search label={t("Search")} value={search} onChange={setSearch} />
        </>
      }
    >
      <Loaded load={load}>
        {(page) => (
          <>
            <Missing coverage={page.coverage} />
            {page.total ? children(page) : contains ? noMatches : empty}
          </>
        )}
      </Loaded>
      {pager}
    </Card>
  );
}
