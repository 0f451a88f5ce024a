import type { VNode } from "preact";
import { call, hasReason } from "../api/http";
import { useLoad } from "../api/load";
import type { Group, Outcome, Range, Upgrade, VerifyUpgradeResponse } from "../api/types";
import { display, fromBase64 } from "../bytes";
import { count, NONE, number, sum } from "../format";
import { t } from "../i18n";
import { Action, Badge, Card, Checkbox, Empty, Notice, Table, Time, type Tone, type Values } from "../ui";
import { typedMethods } from "./playground";
import { PluginInput } from "./plugins";
import { fillPage } from "./rows";
import { limitName } from "./settings";
import { pendingChange, rollbackTarget } from "./upgrades";

const RANGES_PER_PAGE = 1000;

/** A verification. For a sharded group, `range` names the range that failed. */
type Report = VerifyUpgradeResponse & { range?: string };

function failed({ activationFailure, differing, breakingChanges }: Report): boolean {
  return (activationFailure ?? differing ?? breakingChanges) !== undefined;
}

function incomplete({ stopped, comparisonFailure }: Report): boolean {
  return (stopped ?? comparisonFailure) !== undefined;
}

async function listRanges({ name, sharding }: Group, signal?: AbortSignal): Promise<Range[]> {
  const ranges: Range[] = [];
  if (!sharding) return ranges;
  let pageToken: string | undefined;
  do {
    const page = await call("Groups/Ranges", { name, pageToken, pageSize: RANGES_PER_PAGE }, signal);
    ranges.push(...(page.ranges ?? []));
    pageToken = page.nextPageToken;
  } while (pageToken);
  return ranges;
}

/** Verifies one group or range. An older leader does not compare descriptions, which must not look like a pass. */
async function verifyOne(group: Group, name: string | undefined, plugin: string): Promise<Report> {
  const report = await call("Groups/VerifyUpgrade", { name, plugin });
  if (report.descriptionsCompared ?? report.comparisonFailure) return report;
  const typed = (await typedMethods(group).catch(() => [])).length > 0;
  return typed ? { ...report, comparisonFailure: t("the group's leader did not compare the descriptions") } : report;
}

/** Verifies a group, or its ranges in turn, up to the first that fails. */
async function verify(group: Group, plugin: string): Promise<Report> {
  if (!group.sharding) return verifyOne(group, group.name, plugin);
  const total: Report = {};
  for (const { name } of (await listRanges(group)).filter(({ bounds }) => bounds)) {
    const report = await verifyOne(group, name, plugin);
    total.commands = String(sum([total.commands, report.commands]));
    total.stopped ??= report.stopped;
    total.comparisonFailure ??= report.comparisonFailure;
    total.descriptionsCompared ??= report.descriptionsCompared;
    if (failed(report)) return { ...report, ...total, range: name };
  }
  return total;
}

function outcomeText(outcome?: Outcome): string {
  if (!outcome) return NONE;
  if (outcome.trapped) return `${t("Trap")}: ${outcome.trapped.message ?? ""}`;
  return `${outcome.reply === undefined ? t("Rejection") : t("Reply")}: ${display(fromBase64(outcome.reply ?? outcome.rejection))}`;
}

function verdict(report: Report): [Tone, string] {
  if (failed(report)) return ["bad", t("Verification failed. The group is unchanged.")];
  if (incomplete(report)) return ["warning", t("Verification incomplete. The group is unchanged.")];
  if (!number(report.commands))
    return ["warning", t("Only the migration was verified, because there are no commands since the last snapshot.")];
  return ["good", t("All replayed outcomes match. The group is unchanged.")];
}

function Verification({ report }: { report: Report }): VNode {
  const [tone, headline] = verdict(report);
  return (
    <>
      <Notice tone={tone}>
        <strong>{headline}</strong>
        <p>
          {report.range && `${report.range}: `}
          {report.activationFailure ??
            t("Commands replayed: {commands}. Different outcomes: {differing}.", {
              commands: count(report.commands),
              differing: count(report.differing),
            })}
        </p>
        {report.stopped && <p>{t("The replay stopped early: {reason}.", { reason: report.stopped })}</p>}
        {report.descriptionsCompared && (
          <p>{t("Breaking changes: {count}.", { count: count(report.breakingChanges?.length) })}</p>
        )}
        {report.comparisonFailure && (
          <p>{t("Not checked for breaking changes: {reason}.", { reason: report.comparisonFailure })}</p>
        )}
        {(failed(report) || incomplete(report)) && report.activationFailure === undefined && (
          <p>{t("To accept this result, upgrade without verification.")}</p>
        )}
      </Notice>
      <Table
        rows={report.breakingChanges}
        id={(_, index) => index}
        columns={[
          [t("Subject"), ({ subject, path }) => [subject, path].filter(Boolean).join(", "), "mono"],
          [
            t("Breaking change"),
            ({ message, affectsState }) => (
              <>
                {message} {affectsState && <Badge tone="bad">{t("Affects stored data")}</Badge>}
              </>
            ),
          ],
        ]}
      />
      <Table
        rows={report.differences}
        id={(_, index) => index}
        columns={[
          [t("Command"), ({ command }) => (command === undefined ? t("Timer") : display(fromBase64(command))), "mono"],
          [t("Current version"), ({ before }) => outcomeText(before), "mono"],
          [t("New version"), ({ after }) => outcomeText(after), "mono"],
        ]}
      />
    </>
  );
}

/** A message becomes a call when its outcome arrives, so the outbox is read first. */
async function mayHaveCalls(name: string, signal: AbortSignal): Promise<boolean> {
  const outbox = await call("Groups/Outbox", { name }, signal).catch((error: unknown) =>
    hasReason(error, "NOT_FINALIZED") ? { backlogs: undefined, missing: undefined } : undefined,
  );
  const calls = await fillPage({ group: name, table: "_scheduled", pageSize: 1 }, signal);
  return !outbox || !!calls.rows?.length || !!(calls.nextPageToken ?? outbox.backlogs ?? outbox.missing);
}

function PendingCalls({ name }: { name: string }): VNode | null {
  const { data, error } = useLoad((signal) => mayHaveCalls(name.replace(/:.*/, ""), signal), [name], 0);
  if (error ? hasReason(error, "NO_TABLES", "TABLE_NOT_FOUND") : !data) return null;
  return (
    <Notice tone="warning">
      {t(
        "Scheduled calls or callbacks may be pending. If the other version lacks their methods, they fail until an upgrade restores them. The command below checks this first.",
      )}
    </Notice>
  );
}

function VersionActions({ group, upgrades }: { group: Group; upgrades?: Upgrade[] }): VNode {
  const { name = "", plugin: current = "", sharding } = group;
  const ranges = useLoad((signal) => listRanges(group, signal), [name, !!sharding]).data;
  const target = rollbackTarget(group, upgrades, ranges);
  const pending = pendingChange(upgrades);
  const busy = t("Another change is in progress. See the upgrade history.");
  const input = <PluginInput initial={current.replace(/@.*/, "@")} />;
  const upgrade = async (values: Values): Promise<unknown> => {
    const plugin = values.text("plugin");
    if (plugin === current && !pending && !sharding) throw new Error(t("The group already runs this version."));
    const report = values.checked("verify") ? await verify(group, plugin) : {};
    if (failed(report) || incomplete(report)) return <Verification report={report} />;
    return call("Groups/Upgrade", { name, plugin });
  };
  return (
    <>
      {/* The key closes the dialog if its target changes. */}
      <Action
        key={target}
        label={t("Roll back")}
        method="Groups/Rollback"
        disabled={!ranges || (pending ? busy : !target && !group.source && t("The group has no earlier version."))}
        background
        command={() => ["group", "rollback", name]}
        run={() => call("Groups/Rollback", { name })}
      >
        <p>
          {t("The group returns to {plugin}, and keeps its current state.", {
            plugin: target ?? t("the previous version"),
          })}
        </p>
        <PendingCalls name={name} />
      </Action>
      <Action
        label={t("Verify")}
        method="Groups/VerifyUpgrade"
        run={async (values) => <Verification report={await verify(group, values.text("plugin"))} />}
      >
        <p>{t("Replays recent commands on a copy of the group, and compares the outcomes of both versions.")}</p>
        {input}
      </Action>
      <Action
        label={t("Upgrade")}
        kind="primary"
        method="Groups/Upgrade"
        // Only the pending upgrade of an unsharded group can be replaced.
        disabled={!!pending && !!(pending.settings ?? sharding) && busy}
        background
        run={upgrade}
        command={(values) => [
          "group",
          "upgrade",
          name,
          values.text("plugin"),
          ...(values.checked("verify") ? ["--verify"] : []),
        ]}
      >
        {input}
        <Checkbox
          name="verify"
          label={t("Verify first, and upgrade only if outcomes match and there are no breaking changes")}
          defaultChecked
        />
        <PendingCalls name={name} />
      </Action>
    </>
  );
}

function Change({ upgrade: { from, to, rollback, settings } }: { upgrade: Upgrade }): VNode {
  if (!settings)
    return (
      <>
        {from} → <strong>{to}</strong> {rollback && <Badge>{t("Rollback")}</Badge>}
      </>
    );
  const { limits, ...others } = settings;
  return (
    <span class="mono">
      {Object.entries({ ...others, ...limits })
        .map(([field, value]) => `${limitName(field)}=${value}`)
        .join(", ")}
    </span>
  );
}

function Result({ upgrade: { outcome } }: { upgrade: Upgrade }): VNode {
  if (!outcome) return <Badge tone="info">{t("In progress")}</Badge>;
  return outcome.failure ? (
    <>
      <Badge tone="bad">{t("Failed")}</Badge>
      <small>{outcome.failure}</small>
    </>
  ) : (
    <Badge tone="good">{t("Succeeded")}</Badge>
  );
}

export function Versions({ group, upgrades }: { group: Group; upgrades?: Upgrade[] }): VNode {
  const { name = "" } = group;
  const cancel = (
    <Action
      label={t("Cancel upgrade")}
      method="Groups/CancelUpgrade"
      command={() => ["group", "upgrade", name, "--cancel"]}
      run={() => call("Groups/CancelUpgrade", { name })}
    />
  );
  return (
    <Card title={t("Upgrade history")} actions={<VersionActions group={group} upgrades={upgrades} />}>
      <Table
        rows={upgrades?.toReversed()}
        id={(upgrade) => upgrade.number}
        empty={
          <Empty icon="plugins" title={t("No upgrades yet")}>
            {t("Upload a new plugin version, and upgrade the group without downtime.")}
          </Empty>
        }
        columns={[
          [t("Change"), (upgrade) => <Change upgrade={upgrade} />],
          [t("Result"), (upgrade) => <Result upgrade={upgrade} />],
          [t("Actor"), ({ actor }) => actor],
          [t("Time"), ({ askedMs }) => <Time ms={askedMs} />],
          ["", ({ outcome }) => !outcome && cancel, "actions"],
        ]}
      />
    </Card>
  );
}
