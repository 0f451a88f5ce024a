import type { VNode } from "preact";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import type { ClusterPlan, PlacementDecision, PlacementMove, PlacementNote, PlacementStatus } from "../api/types";
import { bytes, count, load, NONE, number, sum, variant } from "../format";
import { t } from "../i18n";
import {
  Action,
  Badge,
  Card,
  DIGITS,
  Empty,
  GroupLink,
  Input,
  Loaded,
  Meter,
  NodeLink,
  Notice,
  Page,
  Remedy,
  Requires,
  Select,
  Stat,
  Table,
  Time,
} from "../ui";

const HISTORY_MAX = 1000;
const MINUTE_MS = 60_000;

export function PlacementScreen(): VNode {
  const status = useLoad((signal) => call("Nodes/List", {}, signal), []).data?.placement;
  return (
    <Page
      title={t("Placement")}
      description={t("The placement driver repairs, balances, splits and merges groups.")}
      actions={status && <Controls status={status} />}
    >
      <Requires method="Placement/Plan">
        <Plan />
        <History />
      </Requires>
    </Page>
  );
}

function Controls({ status }: { status: PlacementStatus }): VNode {
  return (
    <>
      <Action
        label={t("Set mode")}
        method="Placement/Set"
        run={(values) =>
          call("Placement/Set", {
            settings: { mode: values.text("mode") === "act" ? "PLACEMENT_MODE_ACT" : "PLACEMENT_MODE_ADVISE" },
          })
        }
      >
        <Select
          name="mode"
          label={t("Mode")}
          defaultValue={variant(status.settings?.mode, "PLACEMENT_MODE_")}
          options={[
            ["act", t("Act: execute decisions")],
            ["advise", t("Advise: only plan")],
          ]}
        />
      </Action>
      {status.pausedUntilMs ? (
        <Action
          key="resume"
          label={t("Resume")}
          method="Placement/Set"
          command={() => ["placement", "resume"]}
          run={() => call("Placement/Set", { pauseMs: "0" })}
        />
      ) : (
        <Action
          key="pause"
          label={t("Pause")}
          method="Placement/Set"
          command={(values) => ["placement", "pause", "--for", `${values.text("minutes")}m`]}
          run={(values) => call("Placement/Set", { pauseMs: String(number(values.text("minutes")) * MINUTE_MS) })}
        >
          <Input
            name="minutes"
            label={t("Minutes")}
            defaultValue="60"
            required
            {...DIGITS}
            hint={t("A paused driver starts nothing, including repairs.")}
          />
        </Action>
      )}
    </>
  );
}

export function Notes({ notes = [] }: { notes?: PlacementNote[] }): VNode {
  return (
    <>
      {notes.map(({ text }) => (
        <Notice tone="info">
          <Remedy text={text} />
        </Notice>
      ))}
    </>
  );
}

/** An added replica has no source, and a removed one no target. */
function Direction({ move: { fromNode, toNode } }: { move: PlacementMove }): VNode {
  if (!fromNode && !toNode) return <>{NONE}</>;
  return (
    <span class="number">
      {fromNode && <NodeLink id={fromNode} />}
      {fromNode && toNode && " → "}
      {toNode && <NodeLink id={toNode} />}
    </span>
  );
}

export function Decisions({ decisions, empty }: { decisions?: PlacementDecision[]; empty?: VNode }): VNode {
  return (
    <Table
      rows={decisions}
      id={(_, index) => index}
      empty={empty}
      columns={[
        [t("Group"), (row) => <GroupLink name={row.group} />],
        [t("Action"), (row) => variant(row.action, "PLACEMENT_ACTION_")],
        [t("Nodes"), (row) => row.voters?.join(", ") ?? <Direction move={row} />],
        [
          t("Reason"),
          (row) => (
            <>
              <Badge>{row.rule}</Badge> {row.reason}
            </>
          ),
        ],
        [t("Time"), (row) => (row.timeMs ? <Time ms={row.timeMs} /> : t("Planned"))],
      ]}
    />
  );
}

function Plan(): VNode {
  const plan = useLoad((signal) => call("Placement/Plan", {}, signal), []);
  return <Loaded load={plan}>{({ cluster = {} }) => <PlanDetails plan={cluster} />}</Loaded>;
}

function PlanDetails({ plan }: { plan: ClusterPlan }): VNode {
  const { pausedUntilMs, settings } = plan.status ?? {};
  const mode = settings?.mode === "PLACEMENT_MODE_ACT" ? t("Acting") : t("Advising");
  return (
    <>
      <div class="stats">
        <Stat
          label={t("Mode")}
          value={pausedUntilMs ? t("Paused") : mode}
          note={
            pausedUntilMs && (
              <>
                {t("Resumes")} <Time ms={pausedUntilMs} />
              </>
            )
          }
        />
        <Stat label={t("Without quorum")} value={count(plan.groupsWithoutQuorum)} />
        <Stat label={t("Under-replicated")} value={count(plan.groupsUnderReplicated)} />
        <Stat label={t("Poorly spread")} value={count(plan.groupsBadlySpread)} />
      </div>
      <Card title={t("Balance")}>
        <Table
          rows={plan.nodes}
          id={(node) => node.id}
          columns={[
            [t("Node"), (node) => <NodeLink id={node.id} />],
            [
              t("Status"),
              ({ health }) => (
                <Badge tone={health === "NODE_HEALTH_LIVE" ? "good" : "bad"}>{variant(health, "NODE_HEALTH_")}</Badge>
              ),
            ],
            [
              t("Disk"),
              (node) =>
                node.diskCapacityBytes ? (
                  <Meter used={node.diskUsedBytes} limit={node.diskCapacityBytes} format={bytes} />
                ) : (
                  t("Unknown")
                ),
            ],
            [t("Replicas"), (node) => count(node.replicas), "number"],
            [t("Leaders"), (node) => count(node.leaders), "number"],
            [t("Size"), (node) => bytes(node.stateBytes), "number"],
            [t("CPU load"), (node) => load(sum([node.commandLoad, node.queryLoad])), "number"],
          ]}
        />
      </Card>
      {plan.moves && (
        <Card title={t("Moves in flight")}>
          <Table
            rows={plan.moves}
            id={(move) => move.group}
            columns={[
              [t("Group"), (move) => <GroupLink name={move.group} />],
              [t("Nodes"), (move) => <Direction move={move} />],
              [t("Reason"), (move) => <Badge>{move.rule}</Badge>],
              [t("Started"), (move) => <Time ms={move.beganMs} />],
            ]}
          />
        </Card>
      )}
      <Card title={t("Next decisions")}>
        <Notes notes={plan.waits} />
        <Decisions decisions={plan.decisions} empty={<p class="muted">{t("The driver plans no changes.")}</p>} />
      </Card>
    </>
  );
}

function History(): VNode {
  const history = useLoad((signal) => call("Placement/History", { count: HISTORY_MAX }, signal), []);
  const empty = (
    <Empty icon="placement" title={t("No decisions yet")}>
      {t("Add or drain a node, and the resulting moves appear here.")}
    </Empty>
  );
  return (
    <Card title={t("Past decisions")}>
      <Loaded load={history}>
        {({ decisions }) => <Decisions decisions={decisions?.toReversed()} empty={empty} />}
      </Loaded>
    </Card>
  );
}
