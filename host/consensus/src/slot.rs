//! Isolates the replicas of a Raft worker, so that a fault or panic stops only the replica that caused it.

use crate::{
    Effect, RaftState, ReplicaStatus, Role,
    replica::{Replica, ReplicaFault},
};
use quorate_types::GroupId;
use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// An open replica, which is either running or has failed.
pub(crate) enum Slot {
    Running(Box<Replica>),
    /// A failed replica, of which only its last status remains.
    Failed(Box<ReplicaStatus>),
}

impl Slot {
    pub(crate) fn status(&self) -> ReplicaStatus {
        match self {
            Self::Running(replica) => replica.status(),
            Self::Failed(status) => status.as_ref().clone(),
        }
    }
}

/// Runs `work` on a running replica. An error or a panic, such as a failed raft-rs assertion, stops only this
/// replica.
pub(crate) fn run_isolated(
    group: GroupId,
    slot: &mut Slot,
    effects: &mut Vec<Effect>,
    work: impl FnOnce(&mut Replica, &mut Vec<Effect>) -> Result<(), ReplicaFault>,
) {
    let Slot::Running(replica) = slot else { return };
    let first_effect = effects.len();
    let result = catch_unwind(AssertUnwindSafe(|| work(replica, effects)));
    let Err(ReplicaFault(cause)) = result.unwrap_or_else(|panic| Err(ReplicaFault(panic_message(&*panic))))
    else {
        return;
    };
    // Discard the writes and messages of the failed operation. Answers to requests and committed entries
    // remain valid.
    let retained: Vec<Effect> = effects.drain(first_effect..).filter(survives_failure).collect();
    effects.extend(retained);
    replica.close(effects);
    let status = catch_unwind(AssertUnwindSafe(|| replica.status()));
    let status = status.unwrap_or_else(|_| unknown_status(group));
    effects.push(Effect::ReplicaFailed { group, cause: cause.clone() });
    *slot = Slot::Failed(Box::new(ReplicaStatus { failure: Some(cause), role: Role::Follower, ..status }));
}

fn survives_failure(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Refused { .. }
            | Effect::ReadReady { .. }
            | Effect::LeaderTransferred { .. }
            | Effect::CancelSnapshot(_)
            | Effect::Apply { .. }
            | Effect::RoleChanged { .. }
    )
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
        .unwrap_or_else(|| "Raft panicked without a message".to_owned())
}

fn unknown_status(group: GroupId) -> ReplicaStatus {
    failed_status(&RaftState::joining(group, 0.into()))
}

pub(crate) fn failed_status(state: &RaftState) -> ReplicaStatus {
    ReplicaStatus {
        group: state.group,
        replica: state.replica,
        is_witness: state.is_witness,
        role: Role::Follower,
        term: state.hard_state.term,
        leader: None,
        configuration: state.configuration.clone(),
        commit: state.hard_state.commit,
        applied: state.applied,
        last: state.log.last().unwrap_or_default(),
        truncated: state.truncated,
        snapshot: None,
        waiting_bytes: 0,
        progress: Vec::new(),
        is_hibernating: false,
        failure: None,
    }
}
