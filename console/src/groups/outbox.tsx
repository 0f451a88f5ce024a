import type { VNode } from "preact";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import type { GetOutboxResponse, MessageBacklog } from "../api/types";
import { bytes, count, duration, NONE } from "../format";
import { t } from "../i18n";
import { Action, Card, Empty, Loaded, Notice, Prose, Table } from "../ui";

export function Outbox({ name }: { name: string }): VNode {
  const load = useLoad((signal) => call("Groups/Outbox", { name }, signal), [name]);
  const { ranges = 0, heldRanges = 0 } = load.data ?? {};
  const actions = (
    <>
      {heldRanges < ranges && (
        <Action
          label={t("Hold")}
          method="Groups/HoldOutbox"
          command={() => ["group", "outbox", name, "--hold"]}
          run={() => call("Groups/HoldOutbox", { name })}
        >
          <p>{t("Delivery stops, but messages in flight may still run.")}</p>
        </Action>
      )}
      {heldRanges > 0 && (
        <Action
          label={t("Release")}
          method="Groups/ReleaseOutbox"
          command={() => ["group", "outbox", name, "--release"]}
          run={() => call("Groups/ReleaseOutbox", { name })}
        >
          <p>{t("Pending and new messages are delivered, even if this group is a fork.")}</p>
        </Action>
      )}
    </>
  );
  return (
    <Card title={t("Outbox")} actions={actions}>
      {load.data && <Notices outbox={load.data} />}
      <Loaded load={load}>{(outbox) => <Backlogs name={name} outbox={outbox} />}</Loaded>
    </Card>
  );
}

function Notices({ outbox }: { outbox: GetOutboxResponse }): VNode {
  const { ranges, heldRanges: held, missing, omittedBacklogs, resharding } = outbox;
  return (
    <>
      {!!held && (
        <Notice tone="warning">
          {held === ranges
            ? t("The outbox is held.")
            : t("The outbox is held in {held} of {ranges} ranges.", { held, ranges })}
        </Notice>
      )}
      {!!missing?.length && (
        <Notice tone="bad">
          {t("The counts omit {names}, which did not respond.", { names: missing.map(({ name }) => name).join(", ") })}
        </Notice>
      )}
      {resharding && <Notice tone="warning">{t("The counts are approximate during a split or merge.")}</Notice>}
      {!!omittedBacklogs && (
        <Notice tone="warning">{t("Destinations not shown: {count}", { count: omittedBacklogs })}</Notice>
      )}
    </>
  );
}

function obstacleCell({ obstacle }: MessageBacklog): VNode | string {
  if (!obstacle) return NONE;
  return (
    <div>
      {obstacle.text}
      <p class="muted">
        <Prose text={obstacle.remedy} />
      </p>
    </div>
  );
}

function Backlogs({ name, outbox }: { name: string; outbox: GetOutboxResponse }): VNode {
  const drop = ({ destination = "" }: MessageBacklog): VNode => (
    <Action
      label={t("Drop")}
      kind="danger"
      method="Groups/DropMessages"
      confirm={destination}
      command={() => ["group", "outbox", name, "--drop", destination, "--accept-loss"]}
      run={() => call("Groups/DropMessages", { name, destination, acceptLoss: true })}
    >
      <p>{t("The messages may or may not have run. The sender gets the outcome unknown.")}</p>
    </Action>
  );
  const empty = (
    <Empty icon="empty" title={t("No pending messages")}>
      {t("Messages that this group sends stay here until they have an outcome.")}
    </Empty>
  );
  return (
    <Table
      rows={outbox.backlogs}
      id={({ destination }) => destination}
      empty={outbox.missing?.length ? undefined : empty}
      columns={[
        [t("Destination"), ({ destination }) => destination],
        [t("Messages"), ({ messages }) => count(messages), "number"],
        [t("Size"), (backlog) => bytes(backlog.bytes), "number"],
        [t("Oldest pending"), ({ ageMs }) => duration(ageMs), "number"],
        [t("Obstacle"), obstacleCell],
        ["", drop, "actions"],
      ]}
    />
  );
}
