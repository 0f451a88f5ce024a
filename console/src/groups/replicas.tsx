import type { VNode } from "preact";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import type { Group, MemberRole, ReplicaStatus } from "../api/types";
import { bytes, count, NONE, variant } from "../format";
import { t } from "../i18n";
import { Action, Badge, Card, Input, Loaded, NodeLink, Notice, Prose, Remedy, Select, Table, type Values } from "../ui";

const MEMBER_FIELDS = ["voters", "learners", "witnesses"];

function ReplicaState({ status }: { status?: ReplicaStatus }): VNode {
  if (!status) return <Badge tone="bad">{t("Unknown")}</Badge>;
  if (status.state === "REPLICA_STATE_RUNNING")
    return <Badge tone="good">{status.asleep ? t("Hibernating") : t("Running")}</Badge>;
  const failed = status.state === "REPLICA_STATE_FAILED";
  return (
    <>
      <Badge tone={failed ? "bad" : "warning"}>{failed ? t("Failed") : t("Starting")}</Badge>
      <small>
        <Remedy text={status.stateReason} />
      </small>
    </>
  );
}

export function Replicas({ group }: { group: Group }): VNode {
  const { name = "", members = [], change } = group;
  const load = useLoad((signal) => call("Monitor/Replicas", { name }, signal), [name]);
  const replicas = load.data?.replicas ?? [];
  // A partitioned former leader may still report itself, with a lower term.
  const leader = replicas
    .filter(({ role }) => role === "REPLICA_ROLE_LEADER")
    .sort((a, b) => Number(b.term) - Number(a.term))[0];
  const nodes = [...new Set([...members, ...(change?.wanted ?? [])].map(({ node }) => node))].sort(
    (a, b) => Number(a) - Number(b),
  );
  const rows = nodes.map((node) => ({
    node,
    status: replicas.find((replica) => replica.node === node),
    progress: leader?.members?.find(({ member }) => member?.node === node),
  }));
  return (
    <Card title={t("Replicas")} actions={<ReplicaActions group={group} leader={leader?.node} replicas={replicas} />}>
      <Loaded load={load}>
        {() => (
          <>
            {leader ? (
              <LeaderNotices name={name} leader={leader} />
            ) : (
              <Notice tone="bad">{t("No reachable replica is the leader, so replication lag is unknown.")}</Notice>
            )}
            <Table
              rows={rows}
              id={({ node }) => node}
              columns={[
                [t("Node"), ({ node }) => <NodeLink id={node} />],
                [
                  t("Role"),
                  ({ status }) =>
                    status?.role ? (
                      <Badge tone={status === leader ? "info" : undefined}>
                        {variant(status.role, "REPLICA_ROLE_")}
                      </Badge>
                    ) : (
                      NONE
                    ),
                ],
                [t("Status"), ({ status }) => <ReplicaState status={status} />],
                [t("Term"), ({ status }) => (status ? count(status.term) : NONE), "number"],
                [t("Applied index"), ({ status }) => (status ? count(status.applied) : NONE), "number"],
                [t("Lag (entries)"), ({ progress }) => (progress ? count(progress.lag) : NONE), "number"],
                [t("Snapshot"), ({ status }) => (status?.snapshotIndex ? bytes(status.snapshotBytes) : NONE), "number"],
              ]}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function LeaderNotices({ name, leader }: { name: string; leader: ReplicaStatus }): VNode {
  return (
    <>
      {leader.frozenAt && (
        <Notice tone="bad">
          <div class="problem">
            {t("The group is frozen after repeated traps, and refuses commands. Check its logs.")}
            <Action
              label={t("Unfreeze")}
              method="Groups/Unfreeze"
              command={() => ["group", "unfreeze", name]}
              run={() => call("Groups/Unfreeze", { name })}
            />
          </div>
        </Notice>
      )}
      {leader.trappedTimers?.map(({ id = "0", message }) => (
        <Notice tone="warning">
          {t("Timer {id} trapped.", { id })} {message}
        </Notice>
      ))}
      {[leader.changeWaitsFor, leader.upgradeWaitsFor].map(
        (text) =>
          text && (
            <Notice tone="info">
              {t("Waiting for:")} <Prose text={text} />
            </Notice>
          ),
      )}
    </>
  );
}

function ReplicaActions({
  group: { name = "", members = [], change },
  leader,
  replicas,
}: {
  group: Group;
  leader?: string;
  replicas: ReplicaStatus[];
}): VNode {
  const nodes = (role: MemberRole): string[] =>
    (change?.wanted ?? members).filter((member) => member.role === role).map(({ node = "" }) => node);
  const running = replicas.filter(({ state }) => state === "REPLICA_STATE_RUNNING").map(({ node }) => node);
  const followers = nodes("MEMBER_ROLE_VOTER").filter((node) => node !== leader && running.includes(node));
  const leaderless = !leader && t("The group has no reachable leader.");
  const wanted = (values: Values): [string, string[]][] =>
    MEMBER_FIELDS.filter((field) => values.text(field)).map((field) => [field, values.list(field)]);
  return (
    <>
      <Action
        label={t("Transfer leadership")}
        method="Groups/Transfer"
        disabled={leaderless || (!followers.length && t("The group has no other running voter."))}
        command={(values) => ["group", "transfer", name, "--to", values.text("node")]}
        run={(values) => call("Groups/Transfer", { name, toNode: values.text("node") })}
      >
        <Select name="node" label={t("New leader")} options={followers.map((id) => [id, t("Node {id}", { id })])} />
      </Action>
      <Action
        label={t("Change members")}
        method="Groups/ChangeMembers"
        background
        command={(values) => [
          "group",
          "members",
          "set",
          name,
          ...wanted(values).flatMap(([field, ids]) => [`--${field}`, ids.join()]),
        ]}
        run={(values) => call("Groups/ChangeMembers", { name, set: Object.fromEntries(wanted(values)) })}
      >
        <p>{t("Enter node IDs, separated by commas. The placement driver then stops balancing this group.")}</p>
        <Input name="voters" label={t("Voters")} defaultValue={nodes("MEMBER_ROLE_VOTER").join(", ")} required />
        <div class="fields">
          <Input name="learners" label={t("Learners")} defaultValue={nodes("MEMBER_ROLE_LEARNER").join(", ")} />
          <Input name="witnesses" label={t("Witnesses")} defaultValue={nodes("MEMBER_ROLE_WITNESS").join(", ")} />
        </div>
      </Action>
      <Action
        label={t("Take snapshot")}
        method="Groups/Snapshot"
        disabled={leaderless}
        command={() => ["group", "snapshot", name]}
        run={() => call("Groups/Snapshot", { name })}
      />
    </>
  );
}
