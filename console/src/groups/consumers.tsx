import type { VNode } from "preact";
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
  Page,
  Table,
  Time,
} from "../ui";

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

export function GroupConsumers({ group, retained }: { group: string; retained: boolean }): VNode {
  const load = useLoad((signal) => call("Consumers/List", { group }, signal), [group]);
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
