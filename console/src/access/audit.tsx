import type { VNode } from "preact";
import type { AuditRecord } from "../api/types";
import { count, NONE, timestamp } from "../format";
import { t } from "../i18n";
import { listHref, useParameter } from "../router";
import { Badge, type Column, Empty, Listing, NodeLink, Page, Table, Tabs } from "../ui";

export function AuditScreen(): VNode {
  const local = useParameter("show")[0] === "local";
  const common: Column<AuditRecord>[] = [
    [t("Time"), ({ timeMs }) => <time class="muted">{timestamp(timeMs)}</time>],
    [
      t("Actor"),
      ({ actor = NONE, from }) => (
        <>
          {actor}
          <small>{from}</small>
        </>
      ),
    ],
    [t("Tenant"), ({ tenant = NONE }) => tenant],
  ];
  return (
    <Page title={t("Audit log")} description={t("Management changes and denied requests, newest first.")}>
      <Tabs
        tabs={[
          { label: t("Changes"), href: listHref(["audit"], { show: "" }), current: !local },
          { label: t("Denials and node actions"), href: listHref(["audit"], { show: "local" }), current: local },
        ]}
      />
      <Listing
        method="Monitor/Audit"
        filters={{ refusals: local }}
        empty={
          <Empty icon="audit" title={t("No records")}>
            {t("New records appear here within a few seconds.")}
          </Empty>
        }
      >
        {({ changes, refusals }) => (
          <>
            <Table
              rows={changes}
              id={(_, index) => index}
              columns={[...common, [t("Change"), ({ change }) => change]]}
            />
            <Table
              rows={refusals?.map(({ node, refusal }) => ({ node, ...refusal }))}
              id={(_, index) => index}
              columns={[
                ...common,
                [
                  t("Method"),
                  ({ method, on }) => (
                    <>
                      {method?.replace("quorate.v1.", "")}
                      <small>{on}</small>
                    </>
                  ),
                ],
                [t("Result"), ({ reason }) => <Badge tone={reason ? "bad" : "good"}>{reason ?? t("Succeeded")}</Badge>],
                [t("Node"), ({ node }) => <NodeLink id={node} />],
                [t("Count"), (row) => count(row.count), "number"],
              ]}
            />
          </>
        )}
      </Listing>
    </Page>
  );
}
