// Conditions that affect all screens of a namespace.
import { type ComponentChildren, createContext, type VNode } from "preact";
import { query } from "../api/commands";
import { refresh, useLoad } from "../api/load";
import { clock } from "../format";
import { t } from "../i18n";
import { Blocked, Notice } from "../ui";
import { groupOf, type Plugin, type Scope } from "./layout";
import { recheckQuorums, staleGroups } from "./protocol";

/** Three times the interval at which a gateway renews its lease. */
const GATEWAY_SILENCE_MS = 15_000;

/** Whether no gateway renews its lease. The registry then expires nothing, and keeps each instance's last health. */
export const NoGateway = createContext(false);

/** The applied index of each naming group, and the time at which it was first seen. */
const progress = new Map<string, { index: string; seenMs: number }>();

/**
 * Returns the time since which no gateway has renewed its lease, if that is too long ago. The plugin has no query for
 * leases, but each renewal is a command, so an index that stands still proves that there was none.
 */
async function silentSince(group: string, signal: AbortSignal): Promise<number | undefined> {
  const askedMs = Date.now();
  const { index } = await query(group, '{"services":{"names":[]}}', {}, signal);
  const last = progress.get(group);
  if (last?.index === index) return askedMs - last.seenMs >= GATEWAY_SILENCE_MS ? last.seenMs : undefined;
  progress.set(group, { index, seenMs: Date.now() });
  return undefined;
}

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
  const silence = useLoad((signal) => silentSince(registry, signal), [registry]);
  const silentMs = silence.error ? undefined : silence.data;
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
      {silentMs && (
        <Notice tone="warning">
          <strong>{t("No gateway has reported since {time} or earlier.", { time: clock(silentMs) })}</strong>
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
        <NoGateway.Provider value={!!silentMs}>{children}</NoGateway.Provider>
      </Blocked.Provider>
    </>
  );
}
