import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api/http";
import { isFinalized, ownTenant } from "../api/session";
import type { ShardingOptions } from "../api/types";
import { fromText, toBase64 } from "../bytes";
import { Notes } from "../cluster/placement";
import { number } from "../format";
import { t } from "../i18n";
import { navigate } from "../router";
import { Action, DIGITS, groupHref, GroupLink, Input, Notice, Select, type Values } from "../ui";
import { PluginInput } from "./plugins";

const HASHED_RANGES_DEFAULT = "4";

function sharding(values: Values): ShardingOptions | undefined {
  switch (values.text("sharding")) {
    case "ordered":
      return {
        partitioning: "PARTITIONING_ORDERED",
        splitAt: values.list("split-at").map((key) => toBase64(fromText(key))),
      };
    case "hashed":
      return { partitioning: "PARTITIONING_HASHED", ranges: number(values.text("hashed")) };
  }
}

function command(values: Values): string[] {
  const flags = ["plugin", "replicas", "hashed", "split-at"].filter((flag) => values.text(flag));
  const ordered = values.text("sharding") === "ordered" ? ["--ordered"] : [];
  return [
    "group",
    "create",
    values.text("name"),
    ...flags.flatMap((flag) => [`--${flag}`, values.list(flag).join()]),
    ...ordered,
  ];
}

async function create(values: Values): Promise<VNode | undefined> {
  const name = values.text("name");
  const { warnings } = await call("Groups/Create", {
    name,
    plugin: values.text("plugin"),
    replicas: number(values.text("replicas")),
    sharding: sharding(values),
  });
  if (warnings)
    return (
      <>
        <Created name={name} />
        <Notes notes={warnings} />
      </>
    );
  navigate(groupHref(name));
}

export function Created({ name }: { name: string }): VNode {
  return (
    <Notice tone="good">
      {t("The group is ready:")} <GroupLink name={name} />
    </Notice>
  );
}

export function CreateGroup({ plugin }: { plugin: string }): VNode {
  const [partitioning, setPartitioning] = useState("");
  return (
    <Action label={t("Create group")} kind="primary" method="Groups/Create" command={command} run={create}>
      <Input name="name" label={t("Name")} placeholder={`${ownTenant() ?? "acme"}/orders`} required />
      <PluginInput initial={plugin} />
      <div class="fields">
        <Input name="replicas" label={t("Replicas")} placeholder={t("Automatic")} {...DIGITS} />
        {isFinalized() && (
          <Select
            name="sharding"
            label={t("Sharding")}
            value={partitioning}
            onChange={setPartitioning}
            options={[
              ["", t("None")],
              ["ordered", t("Ordered")],
              ["hashed", t("Hashed")],
            ]}
          />
        )}
      </div>
      {partitioning === "ordered" && (
        <Input
          name="split-at"
          label={t("Split at")}
          placeholder="g, p"
          hint={t("Optional keys, separated by commas.")}
        />
      )}
      {partitioning === "hashed" && (
        <Input name="hashed" label={t("Ranges")} defaultValue={HASHED_RANGES_DEFAULT} required {...DIGITS} />
      )}
    </Action>
  );
}
