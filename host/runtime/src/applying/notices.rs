//! What an operator is told of a replica, as lines of the node's log.

use crate::replicas::ReplicaShared;
use quorate_node::applying::Notice;
use quorate_replica::{EntryResult, ports::Outcome};

pub(super) fn log(shared: &ReplicaShared, notice: &Notice) {
    let group = &shared.info.name;
    match notice {
        Notice::Blocked(on) => tracing::info!(%group, %on, "a replica is blocked"),
        Notice::Unblocked(_) => tracing::info!(%group, "a replica goes on"),
        Notice::Restored { index } => {
            tracing::info!(%group, index, "restored from a snapshot of another node");
        }
        Notice::Agreed { index } => tracing::debug!(%group, index, "all replicas agree"),
        Notice::Differs { index, agreed } => {
            tracing::error!(%group, index, agreed, "a replica has diverged from most of its group");
        }
        Notice::Undecided { index, agreed } => tracing::error!(
            %group, index, agreed,
            "the replicas have diverged, and no majority of them agrees: nobody can tell who is right"
        ),
        Notice::Activated { plugin } => tracing::info!(%group, %plugin, "the group runs another plugin"),
        Notice::NotActivated { plugin, why } => {
            tracing::warn!(%group, %plugin, why, "the group goes on with the plugin that it ran");
        }
        Notice::Reconfigured { edit, failure: None } => {
            tracing::info!(%group, %edit, "the group is reconfigured");
        }
        Notice::Reconfigured { edit, failure: Some(why) } => {
            tracing::warn!(%group, %edit, why, "the reconfiguration failed, and the group keeps its settings");
        }
        Notice::NotCheckpointed { failure } => {
            tracing::warn!(%group, %failure, "the plugin could not be checkpointed");
        }
        Notice::NotSaved { why } => tracing::warn!(%group, why, "a snapshot could not be written"),
        Notice::Stopped { why } => {
            tracing::error!(%group, replica = %shared.replica, why, "the replica has stopped");
        }
    }
}

/// Nobody waits for what comes of a timer, so what went wrong is told to the operator.
pub(super) fn log_timers(shared: &ReplicaShared, result: &EntryResult) {
    let (group, index) = (&shared.info.name, result.index);
    for call in &result.commands {
        match &call.outcome {
            Outcome::Reply(_) | Outcome::Frozen | Outcome::Full | Outcome::Session(_) => {}
            Outcome::Rejection(why) => {
                let why = String::from_utf8_lossy(why);
                tracing::info!(%group, index, %why, "the plugin rejected a timer of its own");
            }
            Outcome::Trapped(trap) => {
                tracing::warn!(%group, index, %trap, "the plugin trapped when a timer fired");
            }
        }
    }
}
