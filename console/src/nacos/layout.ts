// Mirrors gateways/nacos/src/partitioning.rs, which decides where a namespace is stored.
import type { Group } from "../api/types";
import { fromText } from "../bytes";
import { crc32c } from "./crc";

const GROUPS_MAX = 64;

export const DEFAULT_NAMESPACE = "public";
export const DEFAULT_GROUP = "DEFAULT_GROUP";

export type Plugin = "config" | "naming";

/** A tenant with Nacos data, and its number of groups for each plugin. */
export interface Layout {
  tenant: string;
  groups: number;
}

/** The namespace that a screen shows. */
export interface Scope extends Layout {
  namespace: string;
}

/** `part` counts from 0. */
export function groupName({ tenant, groups }: Layout, plugin: Plugin, part: number): string {
  return groups === 1 ? `${tenant}/${plugin}` : `${tenant}/${plugin}-${part + 1}-of-${groups}`;
}

export function groupOf(scope: Scope, plugin: Plugin): string {
  return groupName(scope, plugin, crc32c(fromText(scope.namespace)) % scope.groups);
}

/** Finds the tenants that have groups of both plugins. A tenant's oldest such group decides its layout. */
export function findLayouts(all: Group[]): Layout[] {
  const layouts = new Map<string, Layout>();
  for (const { name = "" } of all.toSorted((a, b) => Number(BigInt(a.id ?? 0) - BigInt(b.id ?? 0)))) {
    const [, tenant, part, total = "1"] = /^(.+)\/(?:config|naming)(?:-([1-9]\d*)-of-(\d+))?$/.exec(name) ?? [];
    const groups = Number(total);
    const valid = !part || (groups > 1 && groups <= GROUPS_MAX && Number(part) <= groups);
    if (tenant && valid && !layouts.has(tenant)) layouts.set(tenant, { tenant, groups });
  }
  const names = new Set(all.map((group) => group.name));
  return [...layouts.values()].filter(
    (layout) => names.has(groupName(layout, "config", 0)) && names.has(groupName(layout, "naming", 0)),
  );
}
