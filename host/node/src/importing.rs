//! The snapshot with which an imported group begins.

use crate::opening::NotOpened;
use quorate_catalog::{Group, Phase};
use quorate_replica::{
    Configuration, ReplicaFault,
    ports::{AppliedPoint, HostFault, PendingTimers, Poison, SnapshotHeader},
};

/// The reason why a state cannot begin a group.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidImport {
    /// The group is not an import, or has its state already.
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
}

/// The header of an imported group's first snapshot. `timers` are pairs of an ID and a due time.
///
/// The client is not trusted, so the position, the members and the settings come from the catalog. There are no
/// sessions, which tells their clients that the history has changed. There is no tail, whose commands would run again
/// under the new identity.
pub fn first_snapshot(
    group: &Group,
    state_version: u32,
    timers: &[(u64, u64)],
) -> Result<SnapshotHeader, InvalidImport> {
    let origin =
        group.origin.as_ref().filter(|_| group.phase.awaits_state()).ok_or(InvalidImport::NotAwaited)?;
    let (count, max) = (timers.len(), group.limits.timers_max);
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
        timers,
        poison: Poison::freezing_after(group.freeze_after_traps),
        ..AppliedPoint::initial(Configuration::new(group.founders.clone()))
    };
    Ok(SnapshotHeader { point, kind: group.kind, plugin: group.initial_plugin, state_version, tail: None })
}

/// Makes a failure to open a replica permanent if the plugin rejects an imported state. The resulting alarm fails the
/// import, which would otherwise be retried until it expires.
#[must_use]
pub fn open_failure(phase: &Phase, failure: NotOpened) -> NotOpened {
    match failure {
        _ if !matches!(phase, Phase::Importing(_)) => failure,
        NotOpened::Later(fault @ (ReplicaFault::Snapshot { .. } | ReplicaFault::SnapshotOfOther { .. })) => {
            NotOpened::Never(fault)
        }
        NotOpened::Refused(why) => NotOpened::Never(ReplicaFault::Host {
            doing: "compiling the plugin",
            fault: HostFault::because(why),
        }),
        failure => failure,
    }
}
