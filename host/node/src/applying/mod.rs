//! The apply logic of a replica: applies committed entries in order, answers waiting requests, saves the
//! state, compares digests with other replicas, and notifies the plugin of leader changes.
//!
//! Pass each input to an [`Applier`] with [`handle`](Applier::handle), and then call
//! [`advance`](Applier::advance) until it returns `false`. Both append effects, which the caller must execute
//! in order before the next call. An effect that has a result is answered by exactly one input, which its
//! documentation names.

mod answers;
mod blocked;
mod buffering;
mod checkpoints;
mod comparison;
mod effect;
mod fullness;
mod input;
mod local_snapshots;
mod policy;
mod reads;
mod recounts;
mod running;
mod snapshots;
mod steps;
mod syncing;
mod timers;

pub use answers::{Answer, AppliedCommand, AppliedEntry, PluginOutput};
pub use blocked::BlockedOn;
pub use effect::{ApplyEffect, Notice, ReplicaRefusal, SnapshotTaken};
pub use input::{ApplyInput, Wake};
pub use local_snapshots::{LocalSnapshotPolicy, LocalSnapshots};
pub use policy::ApplyPolicy;

use crate::{
    live::{LiveQueries, LiveStep},
    quotas::Limiter,
};
use buffering::Buffering;
use effect::Effects;
use quorate_consensus::{Configuration, Now};
use quorate_replica::{CheckpointPolicy, Replica, ReplicaFault, ports::LifecycleEvent};
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};
use running::{RunningReplica, StopReason};
use std::sync::Arc;

/// Identifies a replica by its group, its ID and its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLocation {
    pub group: GroupId,
    pub replica: ReplicaId,
    /// The node that hosts the replica.
    pub node: NodeId,
}

impl ReplicaLocation {
    /// Returns the replica's entry in `configuration`. A replica that is not a member yet is reported as a
    /// learner.
    #[must_use]
    pub fn member(&self, configuration: &Configuration) -> Member {
        let Self { replica, node, .. } = *self;
        let newcomer = Member { replica, node, role: MemberRole::Learner };
        configuration.member(replica).copied().unwrap_or(newcomer)
    }
}

/// The I/O-free apply logic of one replica. `W` identifies a caller that waits for a read, a snapshot or the
/// state.
pub struct Applier<W> {
    /// `None` once the replica has stopped or is closed.
    running: Option<RunningReplica<W>>,
    /// The error that stopped the replica.
    failure: Option<String>,
    /// Controls the buffering of state writes. Outlives `running`, so that a stopped replica's buffered
    /// writes are still flushed.
    buffering: Buffering,
}

impl<W> Applier<W> {
    /// Creates an applier for a newly opened replica.
    #[must_use]
    pub fn new(
        location: ReplicaLocation,
        policy: ApplyPolicy,
        replica: Replica,
        limiter: Arc<Limiter>,
    ) -> Self {
        let buffering = Buffering::new(replica.kind());
        Self {
            running: Some(RunningReplica::new(location, policy, replica, limiter)),
            failure: None,
            buffering,
        }
    }

    /// Returns the replica, unless it has stopped or is closed.
    #[must_use]
    pub fn replica(&self) -> Option<&Replica> {
        self.running.as_ref().map(RunningReplica::replica)
    }

    /// [Polls](LiveQueries::poll) the replica's live queries. Returns `None` if they must end, because the replica has
    /// stopped or its state cannot be read.
    pub fn poll_live(&mut self, now: Now, live: &mut LiveQueries) -> Option<LiveStep> {
        let running = self.running.as_mut()?;
        live.poll(now.monotonic, &mut running.replica, &running.limiter).ok()
    }

    /// Sets the snapshot and digest comparison intervals, starting with the next entry.
    pub fn set_intervals(&mut self, checkpoints: CheckpointPolicy, entries_between_comparisons: u64) {
        if let Some(running) = &mut self.running {
            running.replica.set_checkpoint_policy(checkpoints);
            running.comparison.interval_entries = entries_between_comparisons;
        }
    }

    /// Returns the error that stopped the replica, if any.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Returns the reason why the replica cannot apply more entries, if it is blocked.
    #[must_use]
    pub fn blocked_on(&self) -> Option<BlockedOn> {
        self.running.as_ref().and_then(RunningReplica::blocked_on)
    }

    /// Handles an input. Work that must happen in log order is queued for [`advance`](Self::advance).
    pub fn handle(&mut self, now: Now, input: ApplyInput<W>, effects: &mut Vec<ApplyEffect<W>>) {
        self.buffering.observe(now.monotonic, &input, effects);
        let Some(running) = &mut self.running else { return self.refuse(input, effects) };
        if let Err(stop) = running.handle(now, input, effects) {
            self.stop(stop, effects);
        }
    }

    /// Runs the next queued step, such as applying one entry. Returns whether there may be more work.
    pub fn advance(&mut self, now: Now, effects: &mut Vec<ApplyEffect<W>>) -> bool {
        let Some(running) = &mut self.running else { return false };
        running.advance(now, effects).unwrap_or_else(|stop| {
            self.stop(stop, effects);
            true
        })
    }

    /// Stops the replica after a failure or a close, and fails its pending requests. The group continues
    /// without it.
    fn stop(&mut self, stop: StopReason, effects: &mut Effects<W>) {
        let Some(running) = self.running.take() else { return };
        let (reason, permanent_fault) = match stop {
            StopReason::Fault(fault) => {
                if fault.is_disk_full() {
                    effects.push(ApplyEffect::DiskFull(fault.to_string()));
                }
                (fault.to_string(), Some(fault).filter(ReplicaFault::is_permanent))
            }
            StopReason::External(reason) => (reason, None),
            StopReason::Closed => {
                running.notify_plugin(LifecycleEvent::Shutdown, effects);
                running.shut_down(&ReplicaRefusal::Closed, effects);
                return;
            }
        };
        self.failure = Some(reason.clone());
        effects.extend([
            ApplyEffect::Notice(Notice::Stopped { reason: reason.clone() }),
            ApplyEffect::PublishStatus,
        ]);
        effects.push(ApplyEffect::CloseRaft);
        running.notify_plugin(LifecycleEvent::Error { message: reason.clone() }, effects);
        let replica = running.shut_down(&ReplicaRefusal::Stopped { reason }, effects);
        if let Some(fault) = permanent_fault {
            effects.push(ApplyEffect::Discard { replica: Box::new(replica), fault });
        }
    }

    /// Handles an input for a replica that has stopped or is closed, by failing any requests in it.
    fn refuse(&self, input: ApplyInput<W>, effects: &mut Effects<W>) {
        match input {
            ApplyInput::Entries(entries) => {
                let requests = entries.into_iter().flat_map(|(_, requests)| requests);
                effects.push(ApplyEffect::Answered(answers::unknown_outcomes(requests)));
            }
            ApplyInput::Read { waiter, .. }
            | ApplyInput::SnapshotRequested(waiter)
            | ApplyInput::StateRequested(waiter) => {
                let reason = self
                    .failure
                    .clone()
                    .map_or(ReplicaRefusal::Closed, |reason| ReplicaRefusal::Stopped { reason });
                effects.push(ApplyEffect::Refused { waiter, reason });
            }
            ApplyInput::SnapshotUnused { index } => effects.push(ApplyEffect::RemoveSnapshot { index }),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_replica::{
        Command, CommittedEntry, EntryBody, in_memory::InMemoryReplica, ports::GroupLimits,
    };
    use quorate_replica_testing::NativePlugin;
    use quorate_types::{MachineKind, PluginDigest};
    use std::{sync::Arc, time::Duration};

    #[test]
    fn each_entry_is_answered_before_its_instance_is_dropped() {
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store));
        let opened = InMemoryReplica::open(plugin, PluginDigest::of(b"a plugin"), GroupLimits::default());
        let location = ReplicaLocation { group: GroupId(7), replica: ReplicaId(1), node: NodeId(1) };
        let replica = opened.expect("the replica opens").replica;
        let (index, term) = (replica.applied().index + 1, replica.applied().term);
        let mut applier: Applier<()> =
            Applier::new(location, ApplyPolicy::default(), replica, Arc::default());
        let entry = CommittedEntry { index, term, body: EntryBody::commands(1, [Command::new("add a 1")]) };
        applier.handle(Now::default(), ApplyInput::Entries(vec![(entry, Vec::new())]), &mut Vec::new());
        let mut effects = Vec::new();
        applier.advance(Now::default(), &mut effects);
        assert!(matches!(effects[..], [.., ApplyEffect::Applied(_), ApplyEffect::DropInstance(_)]));
    }

    #[test]
    fn divergence_in_a_query_instance_discards_the_whole_replica() {
        let effects_after = |fault: ReplicaFault| {
            let plugin = Arc::new(NativePlugin::new(MachineKind::Memory));
            let opened = InMemoryReplica::open(plugin, PluginDigest::of(b"a plugin"), GroupLimits::default());
            let location = ReplicaLocation { group: GroupId(7), replica: ReplicaId(1), node: NodeId(1) };
            let replica = opened.expect("the replica opens").replica;
            let mut applier: Applier<()> =
                Applier::new(location, ApplyPolicy::default(), replica, Arc::default());
            let (now, mut effects) = (Now { monotonic: Duration::ZERO, wall_ms: 0 }, Vec::new());
            applier.handle(now, ApplyInput::ObserverFailed { slot: 1, fault }, &mut effects);
            effects
        };
        let discards = |effect: &ApplyEffect<()>| matches!(effect, ApplyEffect::Discard { .. });
        let stops = |effect: &ApplyEffect<()>| matches!(effect, ApplyEffect::CloseRaft);
        let diverged = effects_after(ReplicaFault::Diverged { base: 1, index: 3 });
        assert!(
            diverged.iter().any(discards) && diverged.iter().any(stops),
            "a diverged replica is replaced"
        );
        let lagging = effects_after(ReplicaFault::StaleReadPoint { index: 3 });
        assert!(
            matches!(lagging[..], [ApplyEffect::ReplaceObserver { slot: 1, .. }]),
            "only the observer is replaced"
        );
    }
}
