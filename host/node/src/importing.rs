//! Validates an imported state, and builds the first snapshot of the imported group.

use crate::opening::ReplicaOpenError;
use bytes::Bytes;
use quorate_catalog::{CatalogState, Group, Phase};
use quorate_replica::{
    Configuration, ReplicaFault,
    portable::{exceeded_limits, tables_bytes_max},
    ports::{AppliedPoint, GroupLimits, HostFault, PendingTimers, Poison, SnapshotHeader},
    tables::Tables,
};

/// The maximum size of the encoded events and keys that a node buffers for one import, regardless of the
/// group's limits.
const TABLES_BYTES_MAX: u64 = 1 << 30;

/// The reason why a state cannot initialize a group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidImport {
    /// The group is not an import, or already has its state.
    #[error("the group is not waiting for a state")]
    NotAwaited,
    /// There are more timers than the group may have.
    #[error("the state has {count} timers, but timers_max is {max}")]
    TooManyTimers {
        /// The number of timers.
        count: usize,
        /// The group's limit.
        max: u64,
    },
    /// Two timers have the same ID.
    #[error("the state has two timers with the same ID")]
    DuplicateTimer,
    /// The events or the idempotency keys exceed a limit of the group.
    #[error("the state's events or idempotency keys need {limit} to be at least {needed}")]
    LimitExceeded {
        /// The name of the limit.
        limit: &'static str,
        /// The lowest value of the limit that would admit the state.
        needed: u64,
    },
    /// The encoded events and keys, of this many bytes, cannot fit the group's limits.
    #[error(
        "{0} bytes of events and idempotency keys exceed event_retention_bytes_max and idempotency_bytes_max"
    )]
    TablesTooLarge(u64),
    /// The events, consumers or idempotency keys cannot be loaded.
    #[error("{0}")]
    Tables(String),
}

/// Checks the announced size of the encoded events and keys, before the node buffers them.
pub fn check_tables_size(bytes: u64, limits: &GroupLimits) -> Result<(), InvalidImport> {
    let max = tables_bytes_max(limits).min(TABLES_BYTES_MAX);
    if bytes > max { Err(InvalidImport::TablesTooLarge(bytes)) } else { Ok(()) }
}

/// Decodes and validates the events, consumers and keys for a first snapshot at `index`. Takes time in proportion to
/// their size.
pub fn imported_tables(encoded: Bytes, index: u64, limits: &GroupLimits) -> Result<Tables, InvalidImport> {
    let tables =
        Tables::import(encoded, index, limits).map_err(|fault| InvalidImport::Tables(fault.to_string()))?;
    match exceeded_limits(&tables, limits).first() {
        Some(&(limit, needed)) => Err(InvalidImport::LimitExceeded { limit, needed }),
        None => Ok(tables),
    }
}

/// Returns the limits that an imported state must meet. Its source may have held keys, values and timers
/// above limits that were lowered later, so only the upper bounds and the tenant's quotas apply to them.
#[must_use]
pub fn state_limits(catalog: &CatalogState, group: &Group) -> GroupLimits {
    let (configured, relaxed) = (&group.limits, group.limits.relaxed_for_existing_state());
    let quotas = catalog.access().tenant(group.name.tenant()).map(|tenant| &tenant.quotas.limits_max);
    let allowed = |name: &str, configured: u64, relaxed: u64| {
        quotas
            .and_then(|quotas| quotas.get(name))
            .map_or(relaxed, |quota| relaxed.min(*quota))
            .max(configured)
    };
    GroupLimits {
        key_bytes_max: allowed("key_bytes_max", configured.key_bytes_max, relaxed.key_bytes_max),
        value_bytes_max: allowed("value_bytes_max", configured.value_bytes_max, relaxed.value_bytes_max),
        timers_max: allowed("timers_max", configured.timers_max, relaxed.timers_max),
        ..relaxed
    }
}

/// Builds the header of an imported group's first snapshot, still without its [`imported_tables`]. `timers`
/// are pairs of an ID and a due time.
///
/// The client is not trusted, so the position, the members and the settings come from the catalog. The
/// snapshot has no sessions, which tells their clients that the history has changed. It has no tail (log
/// entries to replay on top of the saved state), because those commands would run again under the new
/// identity.
pub fn first_snapshot(
    group: &Group,
    limits: &GroupLimits,
    state_version: u32,
    timers: &[(u64, u64)],
) -> Result<SnapshotHeader, InvalidImport> {
    let origin =
        group.origin.as_ref().filter(|_| group.phase.awaits_state()).ok_or(InvalidImport::NotAwaited)?;
    let (count, max) = (timers.len(), limits.timers_max);
    if count as u64 > max {
        return Err(InvalidImport::TooManyTimers { count, max });
    }
    let timers: PendingTimers = timers.iter().copied().collect();
    if timers.len() < count {
        return Err(InvalidImport::DuplicateTimer);
    }
    let point = AppliedPoint {
        index: origin.index,
        term: origin.term,
        time_ms: group.created_ms.max(origin.source.time_ms),
        digest: origin.source.digest,
        range: group.initial_range(),
        timers,
        poison: Poison::freezing_after(group.freeze_after_traps),
        ..AppliedPoint::initial(Configuration::new(group.initial_members.clone()))
    };
    Ok(SnapshotHeader { point, kind: group.kind, plugin: group.initial_plugin, state_version, tail: None })
}

/// Makes a failure to open a replica permanent if the plugin rejects an imported state. The resulting alarm fails the
/// import, which would otherwise be retried until it expires.
#[must_use]
pub fn open_failure(phase: &Phase, failure: ReplicaOpenError) -> ReplicaOpenError {
    match failure {
        _ if !matches!(phase, Phase::Importing(_)) => failure,
        ReplicaOpenError::Transient(
            fault @ (ReplicaFault::Snapshot { .. } | ReplicaFault::SnapshotMismatch { .. }),
        ) => ReplicaOpenError::Permanent(fault),
        ReplicaOpenError::PluginRefused(reason) => ReplicaOpenError::Permanent(ReplicaFault::Host {
            operation: "compiling the plugin",
            fault: HostFault::from_message(reason),
        }),
        failure => failure,
    }
}
