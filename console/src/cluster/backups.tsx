import type { VNode } from "preact";
import { call } from "../api/http";
import { isFinalized, ownTenant } from "../api/session";
import { timestamp } from "../format";
import { t } from "../i18n";
import { Action, Badge, Card, Empty, Loaded, Page, Prose, Table, Time, usePages } from "../ui";

export function BackupsScreen(): VNode {
  const [load, pager] = usePages((page, signal) => call("Monitor/Backups", page, signal), []);
  const empty = (
    <Empty icon="backups" title={t("No backups recorded")}>
      <Prose
        text={
          !isFinalized()
            ? t("Backups are recorded only after `quorate cluster finalize`. Until then, use `quorate backup list`.")
            : t("Take one with `quorate backup create`, or back up continuously with `quorate backup run`.")
        }
      />
    </Empty>
  );
  return (
    <Page title={t("Backups")} description={t("The latest backup of each scope, as reported by the backup client.")}>
      <Card>
        <Loaded load={load}>
          {({ backups }) => (
            <Table
              rows={backups}
              id={({ scope = "" }) => scope}
              empty={empty}
              columns={[
                [t("Scope"), ({ scope }) => scope ?? t("Cluster")],
                [
                  t("Status"),
                  ({ stale }) =>
                    stale ? <Badge tone="warning">{t("Overdue")}</Badge> : <Badge tone="good">{t("Up to date")}</Badge>,
                ],
                [
                  t("Archived up to"),
                  ({ archivedUntilMs }) => (
                    <>
                      <Time ms={archivedUntilMs} />
                      <small>{timestamp(archivedUntilMs)}</small>
                    </>
                  ),
                ],
                [t("Mode"), ({ continuous }) => (continuous ? t("Continuous") : t("Snapshot"))],
                [
                  "",
                  ({ scope }) => (
                    <Action
                      label={t("Stop tracking")}
                      method="Monitor/RecordBackup"
                      disabled={!scope && !!ownTenant() && t("Requires a cluster-scoped token.")}
                      run={() => call("Monitor/RecordBackup", { scope })}
                    >
                      <p>
                        {t("The record is removed until the next backup of this scope. The archive is not changed.")}
                      </p>
                    </Action>
                  ),
                  "actions",
                ],
              ]}
            />
          )}
        </Loaded>
        {pager}
      </Card>
    </Page>
  );
}
