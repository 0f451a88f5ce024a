import type { VNode } from "preact";
import { lacksQuorum } from "../api/commands";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import type { ConsumerLag } from "../api/types";
import { bytes, count } from "../format";
import { t } from "../i18n";
import {
  Action,
  Card,
  Checkbox,
  type Column,
  Empty,
  groupHref,
  Input,
  Listing,
  Loaded,
  Notice,
  Page,
  Table,
  Time,
} from "../ui";

const SEARCH_RESULTS_MAX = 1000;

function lagColumns(): Column<ConsumerLag>[] {
  return [
    [t("Consumer"), ({ name }) => name],
    [t("Pending events"), ({ pendingEvents }) => count(pendingEvents), "number"],
    [t("Size"), ({ pendingBytes }) => bytes(pendingBytes), "number"],
    [t("Oldest pending"), ({ oldestPendingMs }) => <Time ms={oldestPendingMs} />, "number"],
  ];
}

export function ConsumersScreen(): VNode {
  const empty = (
    <Empty icon="consumers" title={t("No consumers")}>
      {t("Create one on the Events tab of a group.")}
    </Empty>
  );
  return (
    <Page
      title={t("Consumers")}
      description={t("A group retains each event until all its consumers have acknowledged it.")}
    >
      <Listing method="Monitor/Consumers" empty={empty}>
        {({ consumers }) => (
          <Table
            rows={consumers}
            id={(_, index) => index}
            columns={[
              [t("Group"), ({ group = "" }) => <a href={groupHref(group, "events")}>{group}</a>],
              ...lagColumns(),
            ]}
          />
        )}
      </Listing>
    </Page>
  );
}

/** Without a quorum, it uses the reports of the reachable replicas, which cover only whole groups in service. */
async function listConsumers(
  group: string,
  signal: AbortSignal,
): Promise<{ consumers?: ConsumerLag[]; stale?: boolean }> {
  try {
    return await call("Consumers/List", { group }, signal);
  } catch (error) {
    if (!lacksQuorum(error)) throw error;
    const search = { tenant: group.split("/")[0], contains: group, pageSize: SEARCH_RESULTS_MAX };
    const consumers = (await call("Monitor/Consumers", search, signal)).consumers?.filter((lag) => lag.group === group);
    if (!consumers?.length) throw error;
    return { consumers, stale: true };
  }
}

export function GroupConsumers({ group, retained }: { group: string; retained: boolean }): VNode {
  const load = useLoad((signal) => listConsumers(group, signal), [group]);
  const obstacle = !retained && t("Consumers need retained events. Set event_retention_ms on the Settings tab.");
  const create = (
    <Action
      label={t("Create consumer")}
      method="Consumers/Create"
      disabled={obstacle}
      command={(values) => [
        "consumer",
        "create",
        group,
        values.text("name"),
        ...(values.checked("oldest") ? ["--from-oldest"] : []),
      ]}
      run={(values) =>
        call("Consumers/Create", { group, name: values.text("name"), fromOldest: values.checked("oldest") })
      }
    >
      <Input name="name" label={t("Name")} placeholder="billing" required />
      <Checkbox name="oldest" label={t("From the oldest")} />
    </Action>
  );
  const remove = ({ name = "" }: ConsumerLag): VNode => (
    <Action
      label={t("Delete")}
      kind="danger"
      method="Consumers/Delete"
      confirm={name}
      command={() => ["consumer", "delete", group, name]}
      run={() => call("Consumers/Delete", { group, name })}
    >
      <p>{t("The consumer's position is lost, and its pending events may be removed.")}</p>
    </Action>
  );
  const empty = (
    <Empty icon="consumers" title={t("No consumers")}>
      {retained ? t("Create a consumer to process every event at least once.") : obstacle}
    </Empty>
  );
  return (
    <Card title={t("Consumers")} actions={create}>
      {load.data?.stale && <Notice tone="warning">{t("The group has no quorum, so this data may be stale.")}</Notice>}
      <Loaded load={load}>
        {({ consumers }) => (
          <Table
            rows={consumers}
            id={({ name }) => name}
            empty={empty}
            columns={[...lagColumns(), ["", remove, "actions"]]}
          />
        )}
      </Loaded>
    </Card>
  );
}
