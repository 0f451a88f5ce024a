import type { VNode } from "preact";
import { useId, useState } from "preact/hooks";
import { call, namePath, request } from "../api/http";
import { useDebounced, useLoad } from "../api/load";
import { ownTenant } from "../api/session";
import type { MachineKind } from "../api/types";
import { fromBase64, toHex } from "../bytes";
import { bytes, count } from "../format";
import { t } from "../i18n";
import { href } from "../router";
import { Action, Empty, Input, Listing, Page, Prose, Table, type Values } from "../ui";

/** An upload includes compilation, which takes minutes for large components. */
const UPLOAD_TIMEOUT_MS = 900_000;
const DIGEST_DIGITS = 12;

export function machineKind(kind?: MachineKind): string {
  return kind === "MACHINE_KIND_MEMORY" ? t("Memory machine") : t("Store machine");
}

/** An input named `plugin`, which suggests published versions. */
export function PluginInput({ initial = "" }: { initial?: string }): VNode {
  const [text, setText] = useState(initial);
  const contains = useDebounced(text.trim());
  const { data } = useLoad((signal) => call("Monitor/Plugins", { contains }, signal), [contains], 0);
  const list = useId();
  return (
    <>
      <Input
        name="plugin"
        label={t("Plugin")}
        placeholder="tenant/name@version"
        list={list}
        required
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <datalist id={list}>
        {data?.plugins?.map(({ plugin }) => (
          <option value={plugin?.reference} />
        ))}
      </datalist>
    </>
  );
}

function upload(values: Values): Promise<unknown> {
  return request(`v1/plugins/${namePath(values.text("reference"))}`, {
    method: "PUT",
    body: values.file("file"),
    timeoutMs: UPLOAD_TIMEOUT_MS,
  });
}

function RemovePlugin({ reference = "", groups }: { reference?: string; groups?: number }): VNode {
  const foreign = ![undefined, reference.split("/")[0]].includes(ownTenant());
  return (
    <Action
      label={t("Remove")}
      kind="danger"
      method="Plugins/Remove"
      disabled={foreign ? t("This plugin belongs to another tenant.") : !!groups && t("A group runs this version.")}
      confirm={reference}
      command={() => ["plugin", "remove", reference]}
      run={() => call("Plugins/Remove", { reference })}
    >
      <p>{t("A version can be removed only if no group runs it or can roll back to it.")}</p>
      <p>{t("A deleted group that ran it can no longer be undeleted.")}</p>
    </Action>
  );
}

export function PluginsScreen(): VNode {
  const action = (
    <Action
      label={t("Upload plugin")}
      kind="primary"
      method="Plugins/Upload"
      run={upload}
      command={(values) => ["plugin", "upload", values.text("reference"), "FILE"]}
    >
      <Input
        name="reference"
        label={t("Reference")}
        placeholder={`${ownTenant() ?? "acme"}/orders@1`}
        hint={t("A published version cannot be changed.")}
        required
      />
      <Input name="file" type="file" accept=".wasm" label={t("WebAssembly component")} required />
    </Action>
  );
  const empty = (
    <Empty icon="plugins" title={t("No plugins yet")}>
      <Prose
        text={t("Start one with `quorate plugin new`, build it with `quorate plugin build`, and upload it here.")}
      />
    </Empty>
  );
  return (
    <Page title={t("Plugins")} description={t("The published versions of your state machines.")} actions={action}>
      <Listing method="Monitor/Plugins" empty={empty}>
        {({ plugins }) => (
          <Table
            rows={plugins?.map(({ plugin, groups }) => ({ ...plugin, groups }))}
            id={({ reference }) => reference}
            columns={[
              [t("Reference"), ({ reference }) => <strong>{reference}</strong>],
              [t("Kind"), ({ kind }) => machineKind(kind)],
              ["SHA-256", ({ digest }) => toHex(fromBase64(digest)).slice(0, DIGEST_DIGITS), "mono"],
              [t("Size"), ({ sizeBytes }) => bytes(sizeBytes), "number"],
              [
                t("Groups"),
                ({ reference, groups }) => <a href={href(["groups"], { plugin: reference })}>{count(groups)}</a>,
                "number",
              ],
              ["", ({ reference, groups }) => <RemovePlugin reference={reference} groups={groups} />, "actions"],
            ]}
          />
        )}
      </Listing>
    </Page>
  );
}
