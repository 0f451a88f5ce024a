// The limits and totals of namespaces. The naming plugin stores the instance limit, and the config plugin the others.
import type { VNode } from "preact";
import { useLoad } from "../api/load";
import { count, NONE } from "../format";
import { t } from "../i18n";
import { Input, Meter, type Values } from "../ui";
import { groupName, groupOf, type Layout, type Scope } from "./layout";
import { ask, change, ifSupported, Outdated } from "./protocol";
import { ReviewedAction } from "./review";
import type { Namespace } from "./scope";

const LIMIT_MAX = 2 ** 32 - 1;
/** Longer than the default, because each row of the namespace list has its own query. */
const ROW_REFRESH_MS = 15_000;
const LIMIT_KEYS = ["configs", "connections", "requests_per_second"] as const;

export type Limits = Partial<Record<(typeof LIMIT_KEYS)[number], number>>;
type AllLimits = Limits & { instances?: number };

interface Usage {
  totals: { services: number; instances: number; healthy: number };
  instances_max?: number;
  counting?: boolean;
}

/** The limits in all config groups, by namespace. */
export async function listLimits(layout: Layout, signal: AbortSignal): Promise<Map<string, Limits>> {
  const groups = Array.from({ length: layout.groups }, (_, part) => groupName(layout, "config", part));
  const replies = await Promise.all(
    groups.map((group) => ifSupported(ask<Record<string, Limits>>(group, "limits", signal))),
  );
  return new Map(replies.flatMap((reply) => Object.entries(reply ?? {})));
}

function useUsage(scope: Scope, refreshMs?: number): Usage | undefined {
  const request = { usage: { namespace: scope.namespace } };
  const load = useLoad(
    (signal) => ifSupported(ask<Usage>(groupOf(scope, "naming"), request, signal)),
    [scope],
    refreshMs,
  );
  return load.error ? undefined : load.data;
}

export function InstanceUsage({ scope }: { scope: Scope }): VNode {
  const usage = useUsage(scope, ROW_REFRESH_MS);
  if (!usage) return <>{NONE}</>;
  return (
    <>
      <Meter used={usage.totals.instances} limit={usage.instances_max} format={count} />
      {usage.counting && <small>{t("Still counting")}</small>}
    </>
  );
}

export function ServiceTotals({ scope }: { scope: Scope }): VNode | null {
  const usage = useUsage(scope);
  if (!usage) return null;
  const { services, instances, healthy } = usage.totals;
  return (
    <span class="muted">
      {t("Services: {services} · Instances: {instances} · Healthy: {healthy}", {
        services: count(services),
        instances: count(instances),
        healthy: count(healthy),
      })}
      {usage.counting && ` · ${t("Still counting")}`}
    </span>
  );
}

export function ConfigTotal({ scope }: { scope: Scope }): VNode | null {
  const { data } = useLoad((signal) => ask<Namespace[]>(groupOf(scope, "config"), "namespaces", signal), [scope]);
  if (!data) return null;
  const total = data[0].find(({ id }) => id === scope.namespace)?.configs;
  return <span class="muted">{t("Published in this namespace: {count}", { count: count(total) })}</span>;
}

export function GatewayLimits({ connections, requests_per_second: rate }: Limits): VNode {
  if (connections === undefined && rate === undefined) return <>{NONE}</>;
  return (
    <>
      {connections !== undefined && <div>{t("Connections: {count}", { count: count(connections) })}</div>}
      {rate !== undefined && <div>{t("Requests per second: {count}", { count: count(rate) })}</div>}
    </>
  );
}

async function readLimits(scope: Scope): Promise<AllLimits> {
  const [[limits], [usage]] = await Promise.all([
    ask<Record<string, Limits>>(groupOf(scope, "config"), "limits"),
    ask<Usage>(groupOf(scope, "naming"), { usage: { namespace: scope.namespace } }),
  ]);
  return { ...limits[scope.namespace], instances: usage.instances_max };
}

export function EditLimits({ scope, disabled }: { scope: Scope; disabled?: string }): VNode {
  const { namespace } = scope;
  const labels: [keyof AllLimits, string][] = [
    ["configs", t("Configuration count")],
    ["instances", t("Instances")],
    ["connections", t("Connections per gateway")],
    ["requests_per_second", t("Requests per second per gateway")],
  ];
  const save = async (shown: AllLimits, values: Values): Promise<void> => {
    const limit = (key: string): number | null => (values.text(key) ? Number(values.text(key)) : null);
    const limits = Object.fromEntries(LIMIT_KEYS.map((key) => [key, limit(key)]));
    // Another user may have changed the other limits since the dialog opened.
    const isEdited = (key: keyof AllLimits): boolean => limit(key) !== (shown[key] ?? null);
    const set = (only?: string[]): Promise<void> =>
      change(groupOf(scope, "config"), { "set-limits": { namespace, limits, only } });
    await set(LIMIT_KEYS.filter(isEdited)).catch((error: unknown) => {
      if (error instanceof Outdated) return set();
      throw error;
    });
    if (!isEdited("instances")) return;
    try {
      await change(groupOf(scope, "naming"), { "limit-instances": { namespace, instances_max: limit("instances") } });
    } catch (cause) {
      throw new Error(
        t("The other limits were saved, but the instance limit failed: {error}", { error: (cause as Error).message }),
        { cause },
      );
    }
  };
  return (
    <ReviewedAction
      label={t("Set limits")}
      title={t("Limits of {namespace}", { namespace })}
      disabled={disabled}
      read={() => readLimits(scope)}
      run={save}
    >
      {(limits) => (
        <>
          <p>{t("Configurations and instances above a new limit stay, but no more can be added.")}</p>
          <div class="fields">
            {labels.map(([key, label]) => (
              <Input
                key={key}
                name={key}
                label={label}
                type="number"
                min={1}
                max={LIMIT_MAX}
                placeholder={t("Unlimited")}
                defaultValue={limits[key]?.toString()}
              />
            ))}
          </div>
        </>
      )}
    </ReviewedAction>
  );
}
