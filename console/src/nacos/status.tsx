// Conditions that affect all screens of a namespace.
import type { ComponentChildren, VNode } from "preact";
import { refresh, useLoad } from "../api/load";
import { timestamp } from "../format";
import { t } from "../i18n";
import { Blocked, Notice } from "../ui";
import { GatewayStatus, readGateways } from "./gateways";
import { groupOf, type Plugin, type Scope } from "./layout";
import { recheckQuorums, staleGroups } from "./protocol";

/** Warns of stale data and of missing gateways. `plugin` selects the group that the screen changes. */
export function Status({
  scope,
  plugin,
  children,
}: {
  scope: Scope;
  plugin: Plugin;
  children: ComponentChildren;
}): VNode {
  const stale = staleGroups.use().filter((group) => group.startsWith(`${scope.tenant}/`));
  useLoad(async (signal) => {
    if (await recheckQuorums(signal)) refresh();
  }, []);
  const registry = groupOf(scope, "naming");
  const load = useLoad((signal) => readGateways(registry, signal), [registry]);
  const gateways = load.error ? undefined : load.data;
  const silentMs = gateways?.silentSinceMs;
  return (
    <>
      {stale.length > 0 && (
        <Notice tone="warning">
          {t(
            "This data may be stale. It comes from this node's replicas, because these groups have no quorum: {groups}.",
            {
              groups: stale.toSorted().join(", "),
            },
          )}
        </Notice>
      )}
      {silentMs !== undefined && (
        <Notice tone="warning">
          <strong>
            {silentMs
              ? t("No gateway has reported since {time} or earlier.", { time: timestamp(silentMs) })
              : t("No gateway has reported yet.")}
          </strong>
          <p>
            {t(
              "Nothing checks or expires instances, and clients receive no changes. Start a gateway, or check its log.",
            )}
          </p>
        </Notice>
      )}
      <Blocked.Provider
        value={stale.includes(groupOf(scope, plugin)) ? t("Changes need a quorum of the group.") : undefined}
      >
        <GatewayStatus.Provider value={gateways}>{children}</GatewayStatus.Provider>
      </Blocked.Provider>
    </>
  );
}
