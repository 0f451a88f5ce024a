import type { VNode } from "preact";
import { call } from "../api/http";
import type { Group, Outcome, Upgrade, VerifyUpgradeResponse } from "../api/types";
import { display, fromBase64 } from "../bytes";
import { count, NONE, number } from "../format";
import { t } from "../i18n";
import { Action, Badge, Card, Checkbox, Empty, Notice, Prose, Table, Time, type Values } from "../ui";
import { PluginInput } from "./plugins";
import { limitName } from "./settings";

function passed({ activationFailure, differing, stopped }: VerifyUpgradeResponse): boolean {
  return (activationFailure ?? differing ?? stopped) === undefined;
}

function verifyGroup(name: string, plugin: string): Promise<VerifyUpgradeResponse> {
  return call("Groups/VerifyUpgrade", { name, plugin });
}

/** Verifies the ranges of a sharded group in turn, up to the first that fails. */
async function verifyRanges(name: string, plugin: string): Promise<VerifyUpgradeResponse> {
  let commands = 0;
  let pageToken: string | undefined;
  do {
    const { ranges = [], nextPageToken } = await call("Groups/Ranges", { name, pageToken });
    for (const range of ranges.filter(({ bounds }) => bounds)) {
      const report = await verifyGroup(range.name ?? "", plugin);
      commands += number(report.commands);
      if (!passed(report)) return { ...report, commands: String(commands) };
    }
    pageToken = nextPageToken;
  } while (pageToken);
  return { commands: String(commands) };
}

function outcomeText(outcome?: Outcome): string {
  if (!outcome) return NONE;
  if (outcome.trapped) return `${t("Trap")}: ${outcome.trapped.message ?? ""}`;
  return `${outcome.reply === undefined ? t("Rejection") : t("Reply")}: ${display(fromBase64(outcome.reply ?? outcome.rejection))}`;
}

function Verification({ report }: { report: VerifyUpgradeResponse }): VNode {
  return (
    <>
      <Notice tone={passed(report) ? "good" : "bad"}>
        <strong>
          {passed(report)
            ? t("Verification passed. The group is unchanged.")
            : t("Verification failed. The group is unchanged.")}
        </strong>
        <p>
          {report.activationFailure ??
            t("Commands replayed: {commands}. Different outcomes: {differing}.", {
              commands: count(report.commands),
              differing: count(report.differing),
            })}
        </p>
        <p>{report.stopped}</p>
      </Notice>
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

function VersionActions({ group: { name = "", plugin = "", sharding } }: { group: Group }): VNode {
  const input = (
    <>
      <PluginInput initial={plugin.replace(/@.*/, "@")} />
      <small>
        <Prose
          text={t(
            "For a typed plugin, also check for breaking API changes with `quorate group upgrade --verify-only`.",
          )}
        />
      </small>
    </>
  );
  const verify = (values: Values): Promise<VerifyUpgradeResponse> =>
    (sharding ? verifyRanges : verifyGroup)(name, values.text("plugin"));
  const upgrade = async (values: Values): Promise<unknown> => {
    const report = values.checked("verify") ? await verify(values) : {};
    return passed(report) ? (
      call("Groups/Upgrade", { name, plugin: values.text("plugin") })
    ) : (
      <Verification report={report} />
    );
  };
  return (
    <>
      <Action
        label={t("Roll back")}
        method="Groups/Rollback"
        command={() => ["group", "rollback", name]}
        run={() => call("Groups/Rollback", { name })}
      >
        <p>{t("The group returns to its previous plugin version, and keeps its current state.")}</p>
      </Action>
      <Action
        label={t("Verify")}
        method="Groups/VerifyUpgrade"
        run={async (values) => <Verification report={await verify(values)} />}
      >
        <p>{t("Replays recent commands on a copy of the group, and compares the outcomes of both versions.")}</p>
        {input}
      </Action>
      <Action
        label={t("Upgrade")}
        kind="primary"
        method="Groups/Upgrade"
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
        <Checkbox name="verify" label={t("Upgrade only if verification passes")} defaultChecked />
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
    <Card title={t("Upgrade history")} actions={<VersionActions group={group} />}>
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
