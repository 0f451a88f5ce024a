import type { Group, Range, Upgrade } from "../api/types";

/** The upgrade or reconfiguration that is in progress. */
export function pendingChange(upgrades: Upgrade[] = []): Upgrade | undefined {
  return upgrades.find(({ outcome }) => !outcome);
}

/** The version to which a rollback returns. Mirrors `Group::before` and `upgrade_sharded` in host/catalog. */
export function rollbackTarget(
  { plugin, sharding }: Group,
  upgrades: Upgrade[] = [],
  ranges: Range[] = [],
): string | undefined {
  const last = upgrades.filter(({ settings }) => !settings).at(-1);
  // Repeating a sharded group's failed rollback continues it.
  if (sharding && last?.rollback && last.outcome?.failure) return last.to;
  // A rollback first undoes an upgrade that reached only some ranges.
  if (ranges.some((range) => range.plugin !== plugin)) return plugin;
  const earlier: (string | undefined)[] = [];
  for (const { from, to, rollback, settings, outcome } of upgrades) {
    if (!outcome || outcome.failure || settings) continue;
    if (rollback) earlier.pop();
    else if (!sharding || from !== to) earlier.push(from);
  }
  return earlier.at(-1);
}
