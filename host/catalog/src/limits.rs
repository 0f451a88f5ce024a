//! How much the catalog holds at most. Names are bounded by `quorate-types`.

/// Nodes of a cluster.
pub const NODES_MAX: usize = 1_000;
/// Nodes that were removed. None of their numbers is ever forgotten.
pub const REMOVED_NODES_MAX: usize = 65_536;
/// Published versions of plugins.
pub const PLUGINS_MAX: usize = 10_000;
/// Groups.
pub const GROUPS_MAX: usize = 100_000;
/// Voters of a group.
pub const GROUP_REPLICAS_MAX: usize = 7;
/// Learners of a group.
pub const GROUP_LEARNERS_MAX: usize = 8;
/// Deleted groups that are remembered; older ones are forgotten.
pub const TOMBSTONES_MAX: usize = 10_000;
/// Changes that the audit trail remembers of those that people had made, and as many of those that nodes made by
/// themselves; older ones are forgotten.
pub const AUDIT_RECORDS_MAX: usize = 10_000;
/// For how long it remembers them, in milliseconds: a year.
pub const AUDIT_KEPT_MS: u64 = 365 * 24 * 3_600 * 1_000;
/// Tenants.
pub const TENANTS_MAX: usize = 1_000;
/// Tokens.
pub const TOKENS_MAX: usize = 10_000;
/// Tokens of one tenant, so that others and the cluster can have some.
pub const TENANT_TOKENS_MAX: usize = 1_000;
/// What people call a token, in bytes.
pub const TOKEN_NAME_BYTES_MAX: usize = 63;
/// Upgrades that are remembered of each group; older ones are forgotten.
pub const UPGRADES_MAX: usize = 64;
/// Reconfigurations that are remembered of each group. Counted separately, so that they never displace a rollback target.
pub const RECONFIGURATIONS_MAX: usize = 16;
/// Why an upgrade failed, in bytes; the rest of a longer text is cut.
pub const FAILURE_BYTES_MAX: usize = 1_024;
/// A node's address, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 255;
/// An engine's fingerprint, in bytes.
pub const FINGERPRINT_BYTES_MAX: usize = 1_024;
/// The name of who asked for a change, in bytes.
pub const ACTOR_BYTES_MAX: usize = 255;
/// A version of the contract with plugins, in bytes.
pub const CONTRACT_VERSION_BYTES_MAX: usize = 63;
/// Alarms of a group that are kept.
pub const GROUP_ALARMS_MAX: usize = 8;
/// The longest text of an alarm; the rest of a longer one is cut.
pub const ALARM_BYTES_MAX: usize = 1024;
/// The period for which a new cluster retains deleted groups, in milliseconds: one day.
pub const DELETE_RETENTION_MS_DEFAULT: u64 = 24 * 3_600 * 1_000;
/// The longest such period, in milliseconds: 30 days.
pub const DELETE_RETENTION_MS_MAX: u64 = 30 * DELETE_RETENTION_MS_DEFAULT;
/// Deleted groups that are retained per tenant. A further deletion removes the one that would expire first.
pub const TENANT_DELETED_GROUPS_MAX: usize = 1_000;
/// The time without progress after which an import is deleted, in milliseconds: one hour.
pub const IMPORT_STALL_MS_MAX: u64 = 3_600 * 1_000;
/// Unfinished imports per tenant.
pub const TENANT_IMPORTS_MAX: usize = 16;
/// How far the source of an import may be ahead of the catalog's clock, in milliseconds: one day.
pub const SOURCE_AHEAD_MS_MAX: u64 = 24 * 3_600 * 1_000;
/// The text of a source's cluster ID, in bytes.
pub const SOURCE_CLUSTER_BYTES_MAX: usize = 64;
/// Placement decisions that the history retains.
pub const PLACEMENT_HISTORY_MAX: usize = 4_096;
/// Placement decisions in one change. This exceeds what the largest settings allow in one plan.
pub const DECISIONS_PER_CHANGE_MAX: usize = 2_048;
/// The reason for a placement decision, in bytes. A longer one is truncated.
pub const DECISION_REASON_BYTES_MAX: usize = 512;
/// Ranges of one sharded group, including retired ones.
pub const RANGES_MAX: usize = 1_024;
/// Splits and merges in flight in one sharded group.
pub const GROUP_RESHARDINGS_MAX: usize = 16;
/// Splits and merges that the placement driver has in flight in the cluster, not counting stalled ones of other groups.
pub const DRIVEN_RESHARDINGS_MAX: usize = 4;
/// Ended splits and merges that are remembered per sharded group.
pub const FINISHED_RESHARDINGS_MAX: usize = 64;
/// Ranges that are upgraded at once, after the first has succeeded.
pub const ROLLOUT_RANGES_MAX: usize = 4;
/// The lowest size threshold for splits, in bytes.
pub const SPLIT_BYTES_MIN: u64 = 16 << 10;
/// The longest delay of an automatic split or merge, in milliseconds: one year.
pub const RESHARDING_DELAY_MS_MAX: u64 = 365 * 24 * 3_600 * 1_000;
