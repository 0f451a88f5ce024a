import type { VNode } from "preact";
import { call } from "../api/http";
import type { Quotas, Tenant } from "../api/types";
import { bytes, compact, count, type Numeric } from "../format";
import { t } from "../i18n";
import { Action, DIGITS, Input, Meter, type Values } from "../ui";

/** The fields of a tenant that have a quota. */
type Resource = keyof { [K in keyof Tenant as `${K}Max` extends keyof Quotas ? K : never]: never };

interface QuotaKind {
  resource: Resource;
  label: string;
  format: (value: Numeric) => string;
  /** Whether the catalog has the usage. Otherwise, an absent value is unknown rather than zero. */
  alwaysKnown?: boolean;
}

export function quotaKinds(): QuotaKind[] {
  return [
    { resource: "groups", label: t("Groups"), format: count, alwaysKnown: true },
    { resource: "storedBytes", label: t("Stored data"), format: bytes },
    { resource: "commandsPerSecond", label: t("Commands per second"), format: count },
    { resource: "fuelPerSecond", label: t("Fuel per second"), format: compact },
    { resource: "pluginBytes", label: t("Plugin storage"), format: bytes, alwaysKnown: true },
    { resource: "pluginMemoryBytes", label: t("Plugin memory per node"), format: bytes },
    { resource: "watches", label: t("Watches per node"), format: count },
    { resource: "connections", label: t("Connections per node"), format: count },
  ];
}

export function Usage({ tenant, kind: { resource, format, alwaysKnown } }: { tenant: Tenant; kind: QuotaKind }): VNode {
  const limit = tenant.quotas?.[`${resource}Max`];
  if (alwaysKnown ?? tenant[resource]) return <Meter used={tenant[resource]} limit={limit} format={format} />;
  return (
    <span class="muted">
      {t("Unknown")}
      {limit && ` / ${format(limit)}`}
    </span>
  );
}

export function EditQuotas({ tenant }: { tenant: Tenant }): VNode {
  const run = (values: Values): Promise<unknown> => {
    // The request replaces all quotas, including those that this form does not show.
    const quotas = { ...tenant.quotas };
    for (const { resource } of quotaKinds()) quotas[`${resource}Max`] = values.optional(resource);
    return call("Access/ChangeTenant", { name: tenant.name, quotas });
  };
  return (
    <Action label={t("Set quotas")} method="Access/ChangeTenant" run={run}>
      <p class="muted">{t("Sizes are in bytes.")}</p>
      <div class="fields">
        {quotaKinds().map(({ resource, label }) => (
          <Input
            name={resource}
            label={label}
            defaultValue={tenant.quotas?.[`${resource}Max`]}
            placeholder={t("Unlimited")}
            {...DIGITS}
          />
        ))}
      </div>
    </Action>
  );
}
