import type { VNode } from "preact";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import type { Group, Upgrade } from "../api/types";
import { Decisions, Notes } from "../cluster/placement";
import { bytes, count, load, NONE, stateSize, sum } from "../format";
import { t } from "../i18n";
import { navigate } from "../router";
import { Action, Card, DIGITS, Facts, groupHref, Input, Loaded, Requires, Select } from "../ui";
import { pendingChange } from "./upgrades";

/** Converts a JSON field name to the name that the CLI and the manual use. */
export function limitName(field: string): string {
  return field.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

function Placement({ name }: { name: string }): VNode {
  return (
    <Loaded load={useLoad((signal) => call("Placement/Explain", { name }, signal), [name])}>
      {({ placement = {}, problems, decision, history = [], stateBytes, commandLoad, queryLoad }) => (
        <>
          <Facts
            facts={[
              [t("Spread over"), (placement.spread ?? { keys: ["zone", "rack"] }).keys?.join(", ") ?? NONE],
              [t("Preferred leader"), placement.lead ?? NONE],
              [t("Size"), stateSize(stateBytes)],
              [t("CPU load"), load(sum([commandLoad, queryLoad]))],
            ]}
          />
          <Notes notes={problems} />
          <Decisions decisions={history.concat(decision ?? []).reverse()} />
        </>
      )}
    </Loaded>
  );
}

export function Settings({
  group: { name = "", limits, sharding },
  upgrades,
}: {
  group: Group;
  upgrades?: Upgrade[];
}): VNode {
  const busy = !!pendingChange(upgrades) && t("Another change is in progress. See the upgrade history.");
  const entries = Object.entries({ ...limits }).sort();
  const shard = !name.includes(":") && (
    <Action
      label={t("Enable sharding")}
      method="Groups/Shard"
      disabled={busy}
      confirm={name}
      command={() => ["group", "shard", name]}
      run={() => call("Groups/Shard", { name })}
    >
      <p>
        {t(
          "The group permanently becomes sharded, with one ordered range. After a split, commands need a routing key.",
        )}
      </p>
    </Action>
  );
  const change = (
    <Action
      label={t("Change limit")}
      method="Groups/Reconfigure"
      disabled={busy}
      background
      command={(values) => [
        "group",
        "set",
        name,
        "--limit",
        `${limitName(values.text("limit"))}=${values.text("value")}`,
      ]}
      run={(values) =>
        call("Groups/Reconfigure", { name, limits: { [values.text("limit")]: values.text("value") } }).then(() =>
          navigate(groupHref(name, "versions")),
        )
      }
    >
      <Select name="limit" label={t("Limit")} options={entries.map(([field]) => [field, limitName(field)])} />
      <Input name="value" label={t("Value")} hint={t("Sizes are in bytes.")} required {...DIGITS} />
    </Action>
  );
  return (
    <>
      {!sharding && (
        <Card title={t("Placement")} actions={shard}>
          <Requires method="Placement/Explain">
            <Placement name={name} />
          </Requires>
        </Card>
      )}
      <Card title={t("Limits")} actions={change}>
        <div class="limits">
          <Facts
            facts={entries.map(([field, value]) => [
              limitName(field),
              field.includes("Bytes") ? bytes(value) : count(value),
            ])}
          />
        </div>
      </Card>
    </>
  );
}
