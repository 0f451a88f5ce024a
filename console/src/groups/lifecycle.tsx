import type { VNode } from "preact";
import { call } from "../api/http";
import { caller } from "../api/session";
import type { ForkGroupResponse, Group } from "../api/types";
import { number, timestamp } from "../format";
import { t } from "../i18n";
import { listHref, navigate } from "../router";
import { Action, Checkbox, groupHref, Input, Notice, Prose, type Values } from "../ui";
import { Created } from "./create";

async function fork(source: string, values: Values): Promise<VNode> {
  const request = { source, name: values.text("name"), paused: values.checked("paused") };
  let progress: ForkGroupResponse = {};
  while (!progress.group) progress = await call("Forks/Fork", { ...request, operation: progress.operation });
  return (
    <>
      <Created name={request.name} />
      {progress.warnings?.map((text) => (
        <Notice tone="info">
          <Prose text={text} />
        </Notice>
      ))}
    </>
  );
}

function Fork({ name }: { name: string }): VNode {
  return (
    <Action
      label={t("Fork")}
      method="Forks/Fork"
      run={(values) => fork(name, values)}
      command={(values) => [
        "group",
        "fork",
        name,
        values.text("name"),
        ...(values.checked("paused") ? ["--paused"] : []),
      ]}
    >
      <p>{t("A fork is an independent copy of the group's current state.")}</p>
      <Input name="name" label={t("Name")} defaultValue={`${name.replace(/~.*/, "")}-copy`} required />
      <Checkbox name="paused" label={t("Keep the copy paused, so that no timer fires")} />
    </Action>
  );
}

/** Says whether a deletion can be undone, and until when. */
function Retention(): VNode {
  const ms = number(caller.use()?.deleteRetentionMs);
  return ms ? (
    <p>
      {t("The group can be undeleted until about {time}. A tenant at its quota can lose it within seconds.", {
        time: timestamp(Date.now() + ms).replace(/:\d+$/, ""),
      })}
    </p>
  ) : (
    <Notice tone="warning">
      {t("The deletion is permanent, because this cluster does not retain deleted groups.")}
    </Notice>
  );
}

async function remove(name: string): Promise<string> {
  const { retainedUntilMs } = await call("Groups/Delete", { name });
  navigate(listHref(["groups"]));
  return retainedUntilMs
    ? t("Deleted {name}. It can be undeleted until {time}.", { name, time: timestamp(retainedUntilMs) })
    : t("Deleted {name} permanently.", { name });
}

async function setPaused(name: string, paused: boolean): Promise<VNode | undefined> {
  await call("Access/PauseGroup", { name, paused });
  if (paused) return undefined;
  const { tenants } = await call("Monitor/Tenants", { tenant: name.split("/")[0] });
  return tenants?.[0]?.paused ? (
    <Notice tone="warning">{t("The group stays paused until a cluster admin resumes its tenant.")}</Notice>
  ) : undefined;
}

/** The actions on a group in service. */
export function GroupActions({ group: { name = "", paused } }: { group: Group }): VNode {
  return (
    <>
      <Fork name={name} />
      <Action
        key={paused}
        label={paused ? t("Resume") : t("Pause")}
        method="Access/PauseGroup"
        command={() => ["group", paused ? "resume" : "pause", name]}
        run={() => setPaused(name, !paused)}
      >
        <p>{t("A paused group refuses commands and queries.")}</p>
      </Action>
      <Action
        label={t("Delete")}
        kind="danger"
        method="Groups/Delete"
        confirm={name}
        command={() => ["group", "delete", name]}
        run={() => remove(name)}
      >
        <Retention />
      </Action>
    </>
  );
}

/** The actions on a deleted group or an unfinished import. */
export function DetachedActions({ group: { name = "", phase } }: { group: Group }): VNode {
  return (
    <>
      {phase === "GROUP_PHASE_DELETED" && (
        <>
          <Action
            label={t("Undelete")}
            method="Groups/Undelete"
            command={() => ["group", "undelete", name]}
            run={() => call("Groups/Undelete", { name }).then(({ group }) => navigate(groupHref(group?.name ?? name)))}
          >
            <p>{t("The group returns to service under its former name.")}</p>
          </Action>
          <Fork name={name} />
        </>
      )}
      <Action
        label={t("Purge")}
        kind="danger"
        method="Groups/Delete"
        confirm={name}
        command={() => ["group", "delete", name, "--purge"]}
        run={() =>
          call("Groups/Delete", { name, purge: true }).then(() => navigate(listHref(["groups"], { show: "deleted" })))
        }
      >
        <p>{t("The group's data is removed permanently.")}</p>
      </Action>
    </>
  );
}
