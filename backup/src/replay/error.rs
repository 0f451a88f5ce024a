//! Assigns reasons and remedies to the failures of a replay.

use crate::BackupError;
use quorate_proto::errors;
use quorate_replica::{ReplicaFault, replayer::ReplayFault};
use std::fmt::Display;

impl From<ReplayFault> for BackupError {
    fn from(fault: ReplayFault) -> Self {
        let error = |kind| Self::new(kind, escape_control_characters(&fault));
        match &fault {
            ReplayFault::Diverged { .. } | ReplayFault::Replica(ReplicaFault::Diverged { .. }) => {
                error(errors::REPLAY_DIVERGED)
            }
            ReplayFault::Invalid { .. }
            | ReplayFault::Replica(ReplicaFault::Gap { .. } | ReplicaFault::SnapshotMismatch { .. }) => {
                error(errors::ARCHIVE_CORRUPT)
            }
            ReplayFault::Replica(ReplicaFault::Host { fault, .. }) if fault.is_corruption() => {
                error(errors::ARCHIVE_CORRUPT)
            }
            ReplayFault::Replica(fault) if fault.is_disk_full() => scratch_error(fault),
            ReplayFault::Save { .. } => error(errors::REPLAY_FAILED)
                .with_cause("the plugin has a bug, or the state exceeds the group's snapshot limits")
                .with_remedy("restore or fork with a higher --limit, or restore an earlier --index"),
            ReplayFault::Migration { .. } => error(errors::REPLAY_FAILED)
                .with_cause("an upgrade at this index would have failed in the same way")
                .with_remedy("fix the plugin, or start after a recorded upgrade with --from"),
            ReplayFault::Replica(_) => error(errors::REPLAY_FAILED),
        }
    }
}

pub(super) fn scratch_error(error: impl Display) -> BackupError {
    BackupError::new(errors::REPLAY_FAILED, format!("cannot use the scratch directory: {error}"))
        .with_cause("the group's state is copied to local disk")
        .with_remedy("pass --scratch with a writable directory that has enough free space")
}

/// Escapes control characters. Plugins choose parts of these messages, so such characters must not reach the
/// terminal.
fn escape_control_characters(fault: &ReplayFault) -> String {
    let mut text = String::new();
    for character in fault.to_string().chars() {
        if character.is_control() && character != '\n' {
            text.extend(character.escape_default());
        } else {
            text.push(character);
        }
    }
    text
}
