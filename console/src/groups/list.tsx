import type { ComponentChildren, VNode } from "preact";
import type { GroupSummary, SearchGroupsRequest } from "../api/types";
import { count, nodeIds, stateSize } from "../format";
import { t } from "../i18n";
import { href, listHref, useParameter } from "../router";
import { Badge, Button, Empty, GroupLink, Listing, NodeLink, Page, Table, Tabs, Time } from "../ui";
import { CreateGroup } from "./create";
import { DetachedActions } from "./lifecycle";

function Health({ summary: { group, health, troubles } }: { summary: GroupSummary }): VNode {
  const details = <small>{troubles?.join(", ").replaceAll("_", " ")}</small>;
  if (health === "GROUP_HEALTH_UNAVAILABLE")
    return (
      <>
        <Badge tone="bad">{t("Unavailable")}</Badge>
        {details}
      </>
    );
  if (health === "GROUP_HEALTH_DEGRADED")
    return (
      <>
        <Badge tone="warning">{t("Degraded")}</Badge>
        {details}
      </>
    );
  if (group?.paused) return <Badge tone="warning">{t("Paused")}</Badge>;
  return health ? <Badge tone="good">{t("Healthy")}</Badge> : <Badge>{t("Unknown")}</Badge>;
}

export function GroupList(props: {
  title?: string;
  filters?: SearchGroupsRequest;
  controls?: ComponentChildren;
}): VNode {
  const empty = props.filters?.troubled ? (
    <Empty icon="good" title={t("No unhealthy groups")}>
      {t("A group appears here when it loses a replica or its leader, or freezes.")}
    </Empty>
  ) : props.filters?.plugin || props.filters?.node ? (
    <Empty icon="groups" title={t("No groups here")} />
  ) : (
    <Empty icon="groups" title={t("No groups here")}>
      <a href={href(["plugins"])}>{t("Upload a plugin, and create a group that runs it.")}</a>
    </Empty>
  );
  return (
    <Listing method="Monitor/Groups" empty={empty} {...props}>
      {({ groups }) => (
        <Table
          rows={groups}
          id={({ group }) => group?.name}
          columns={[
            [t("Name"), ({ group }) => <GroupLink name={group?.name} />],
            [t("Status"), (summary) => <Health summary={summary} />],
            [t("Plugin"), ({ group }) => group?.plugin],
            [t("Leader"), ({ group }) => <NodeLink id={group?.leaderNode} />],
            [
              t("Nodes"),
              ({ group, ranges }) =>
                ranges ? (
                  <Badge tone="info">{t("Ranges: {count}", { count: count(ranges) })}</Badge>
                ) : (
                  nodeIds(group?.members?.map(({ node }) => node))
                ),
            ],
            [t("Size"), ({ stateBytes }) => stateSize(stateBytes), "number"],
          ]}
        />
      )}
    </Listing>
  );
}

function DeletedGroups(): VNode {
  const empty = (
    <Empty title={t("No deleted groups")}>
      {t("If the cluster retains deleted groups, they can be undeleted here.")}
    </Empty>
  );
  return (
    <Listing method="Monitor/Groups" filters={{ detached: true }} empty={empty}>
      {({ groups }) => (
        <Table
          rows={groups?.map(({ group = {} }) => group)}
          id={({ name }) => name}
          columns={[
            [t("Name"), ({ name }) => name],
            [
              t("Status"),
              ({ phase }) => <Badge>{phase === "GROUP_PHASE_IMPORTING" ? t("Importing") : t("Deleted")}</Badge>,
            ],
            [t("Plugin"), ({ plugin }) => plugin],
            [t("Expires"), ({ expiresMs }) => <Time ms={expiresMs} />],
            ["", (group) => <DetachedActions group={group} />, "actions"],
          ]}
        />
      )}
    </Listing>
  );
}

export function GroupsScreen(): VNode {
  const [show] = useParameter("show");
  const [plugin, setPlugin] = useParameter("plugin");
  const tabs = Object.entries({ "": t("All"), troubled: t("Not healthy"), deleted: t("Deleted") });
  const controls = plugin && (
    <>
      <Badge tone="info">{plugin}</Badge>
      <Button onClick={() => setPlugin("")}>{t("Clear")}</Button>
    </>
  );
  return (
    <Page
      title={t("Groups")}
      description={t("Each group is a replicated state machine that runs one plugin.")}
      actions={<CreateGroup plugin={plugin} />}
    >
      <Tabs
        tabs={tabs.map(([value, label]) => ({
          label,
          href: listHref(["groups"], { show: value }),
          current: value === show,
        }))}
      />
      {show === "deleted" ? (
        <DeletedGroups />
      ) : (
        <GroupList filters={{ plugin, troubled: show === "troubled" }} controls={controls} />
      )}
    </Page>
  );
}
