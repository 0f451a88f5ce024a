//! Implements the Raft worker, which routes inputs and ticks to its replicas and collects their effects.

mod node_wide;

use crate::{
    ConfigError, Effect, GroupInput, Input, Now, Partition, RaftMessage, RaftMessageType, RaftState,
    RaftWorkerConfig, Refusal, ReplicaLag, ReplicaStatus,
    admission::{Admission, AppendAllowance},
    awake::AwakeReplicas,
    coalesced_heartbeats,
    early_messages::EarlyMessages,
    node_state::SharedNodeState,
    peers::Peers,
    replica::{Replica, ReplicaFault, election_ticks, refuse, stopped_response, wakes_group},
    slot::{Slot, failed_status, panic_message, run_isolated},
};
use node_wide::NodeView;
use quorate_types::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

/// Runs the replicas of many groups on one thread. The crate documentation lists what the host must
/// guarantee.
pub struct RaftWorker {
    config: Arc<RaftWorkerConfig>,
    partition: Partition,
    index: usize,
    slots: BTreeMap<GroupId, Slot>,
    /// The running replicas that are not hibernating.
    awake: AwakeReplicas,
    peers: Peers,
    admission: Admission,
    early_messages: EarlyMessages,
    /// For each group with a [`GroupInput::HoldLog`] in effect, the index after which its entries must not be
    /// compacted. It is applied again when the group's replica is reopened.
    log_holds: BTreeMap<GroupId, u64>,
    /// The time to which the timers were last advanced, or `None` before the first step.
    ticked_at: Option<Duration>,
    node: NodeView,
    stats: RaftWorkerStats,
}

/// Counters that measure the load of a Raft worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RaftWorkerStats {
    /// The number of running replicas that are not hibernating.
    pub awake: usize,
    /// The number of hibernating replicas.
    pub hibernating: usize,
    /// The total number of tick batches delivered to replicas.
    pub replica_ticks: u64,
    /// The total number of times that a replica was polled for work.
    pub replica_polls: u64,
}

impl std::iter::Sum for RaftWorkerStats {
    fn sum<I: Iterator<Item = Self>>(raft_workers: I) -> Self {
        raft_workers.fold(Self::default(), |sum, stats| Self {
            awake: sum.awake + stats.awake,
            hibernating: sum.hibernating + stats.hibernating,
            replica_ticks: sum.replica_ticks + stats.replica_ticks,
            replica_polls: sum.replica_polls + stats.replica_polls,
        })
    }
}

impl RaftWorker {
    /// Creates an empty Raft worker for a node that has only one.
    ///
    /// # Errors
    /// Fails if the configuration is [invalid](RaftWorkerConfig::check).
    pub fn new(config: RaftWorkerConfig) -> Result<Self, ConfigError> {
        Ok(Self::for_node(config, Partition::new(1))?.remove(Partition::PRIMARY))
    }

    /// Creates a node's empty Raft workers, ordered by index. They may be stepped concurrently, with the same
    /// clock, each with the inputs that `partition` routes to it. The per-tick limits in `config` are divided
    /// among them.
    ///
    /// # Errors
    /// Fails if the configuration is [invalid](RaftWorkerConfig::check).
    pub fn for_node(mut config: RaftWorkerConfig, partition: Partition) -> Result<Vec<Self>, ConfigError> {
        config.check()?;
        config.wakes_per_tick_max = config.wakes_per_tick_max.div_ceil(partition.raft_workers());
        config.replicas_per_tick = config.replicas_per_tick.div_ceil(partition.raft_workers());
        let (config, shared) = (Arc::new(config), SharedNodeState::new(partition));
        let raft_worker = |index| Self {
            config: config.clone(),
            partition,
            index,
            slots: BTreeMap::new(),
            awake: AwakeReplicas::default(),
            peers: Peers::new(&config),
            admission: Admission::default(),
            early_messages: EarlyMessages::default(),
            log_holds: BTreeMap::new(),
            ticked_at: None,
            node: NodeView::new(shared.clone()),
            stats: RaftWorkerStats::default(),
        };
        Ok((0..partition.raft_workers()).map(raft_worker).collect())
    }

    /// Returns this worker's load counters.
    #[must_use]
    pub fn stats(&self) -> RaftWorkerStats {
        RaftWorkerStats { awake: self.awake.len(), hibernating: self.peers.hibernating_count(), ..self.stats }
    }

    /// Processes all `inputs` in order, and appends the resulting effects to `effects`, in order for each
    /// group. Must be called at least once per heartbeat interval, unless the worker is
    /// [idle](Self::idle_until). Timers advance to `now` after the inputs, so that a delayed worker receives
    /// its leaders' heartbeats before it considers them dead.
    pub fn step(&mut self, now: Now, inputs: &mut Vec<Input>, effects: &mut Vec<Effect>) {
        let mut touched = Vec::with_capacity(inputs.len());
        let first = effects.len();
        let ticks = self.take_elapsed_ticks(now);
        if ticks > 0 {
            self.read_contacts();
            self.early_messages.expire(now.monotonic);
        }
        for input in inputs.drain(..) {
            self.handle_input(now, input, &mut touched, effects);
        }
        self.compare_clocks(now, effects);
        for _ in 0..ticks {
            self.tick(now, &mut touched, effects);
        }
        touched.sort_unstable();
        touched.dedup();
        for group in touched {
            let allowance = if self.admission.is_throttled(group) {
                AppendAllowance::Nothing
            } else {
                AppendAllowance::Unlimited
            };
            self.advance_replica(now, group, allowance, effects);
        }
        while let Some(group) = self.admission.next_group(now.monotonic) {
            self.advance_replica(now, group, AppendAllowance::OneEntry, effects);
        }
        // This must run after the replicas have been processed, so that a disk stall also wakes the replicas
        // that began to hibernate in this step.
        self.sync_node_state(now.monotonic, ticks, effects);
        self.send_beats(now, ticks, first, effects);
    }

    /// Returns the monotonic time at which a [throttled](Input::Throttle) group may next append. The host
    /// should step again then, even before the next tick.
    #[must_use]
    pub fn next_admission(&self) -> Option<Duration> {
        self.admission.next_admission()
    }

    /// Changes [`RaftWorkerConfig::log_margin_entries`]. It applies to each replica from its next snapshot
    /// on.
    pub fn set_log_margin(&mut self, entries: u64) {
        Arc::make_mut(&mut self.config).log_margin_entries = entries;
        for slot in self.slots.values_mut() {
            if let Slot::Running(replica) = slot {
                replica.config = self.config.clone();
            }
        }
    }

    /// Runs a replica until it can make no more progress, and updates admission control.
    fn advance_replica(
        &mut self,
        now: Now,
        group: GroupId,
        allowance: AppendAllowance,
        effects: &mut Vec<Effect>,
    ) {
        self.stats.replica_polls += 1;
        if let Some(slot) = self.slots.get_mut(&group) {
            let (peers, admission, delay_max) =
                (&self.peers, &mut self.admission, self.config.neighbor_delay_max);
            run_isolated(group, slot, effects, |replica, effects| {
                let last =
                    (allowance == AppendAllowance::OneEntry).then(|| replica.log_progress().last_index);
                replica.set_now(now);
                replica.advance(allowance, peers, effects)?;
                if allowance == AppendAllowance::Unlimited {
                    return Ok(());
                }
                let progress = replica.log_progress();
                match last {
                    // Nothing could be appended. The next tick retries.
                    Some(last) if last == progress.last_index => return Ok(()),
                    Some(_) => admission.record_append(group, &progress, now.monotonic),
                    None => {}
                }
                admission.record_progress(group, &progress, || replica.nodes(), now.monotonic, delay_max);
                Ok(())
            });
        }
        self.sync_hibernation(group, effects);
    }

    /// Advances the timers by one tick.
    fn tick(&mut self, now: Now, touched: &mut Vec<GroupId>, effects: &mut Vec<Effect>) {
        for group in self.peers.tick(now.monotonic) {
            touched.push(group);
            self.wake(group, effects);
        }
        self.admission.expire_before(now.monotonic.saturating_sub(self.config.heartbeat_interval));
        let mut disk_wait_ticks = 0;
        for (group, ticks) in self.awake.tick(&self.config) {
            let Some(slot) = self.slots.get_mut(&group) else { continue };
            touched.push(group);
            self.stats.replica_ticks += 1;
            run_isolated(group, slot, effects, |replica, effects| {
                replica.set_now(now);
                replica.tick(ticks, &self.peers, effects)?;
                disk_wait_ticks = disk_wait_ticks.max(replica.disk_wait_ticks());
                Ok(())
            });
        }
        self.node.disk_wait_ticks = disk_wait_ticks;
    }

    fn wake(&mut self, group: GroupId, effects: &mut Vec<Effect>) {
        let Some(slot) = self.slots.get_mut(&group) else { return };
        let peers = &self.peers;
        run_isolated(group, slot, effects, |replica, _| {
            replica.wake(peers);
            Ok(())
        });
        self.sync_hibernation(group, effects);
    }

    /// Updates the sets of awake and hibernating replicas from the replica's current state.
    fn sync_hibernation(&mut self, group: GroupId, effects: &mut Vec<Effect>) {
        let running = match self.slots.get(&group) {
            Some(Slot::Running(replica)) => Some(replica),
            _ => None,
        };
        match running.and_then(|replica| replica.hibernation_info()) {
            Some(hibernated) => {
                if self.awake.remove(group) || !self.peers.is_hibernating(group) {
                    if let Some(Slot::Running(replica)) = self.slots.get_mut(&group) {
                        replica.shrink_to_fit();
                    }
                    self.peers.hibernate(group, hibernated);
                    effects.push(Effect::Hibernated { group });
                }
            }
            None => {
                self.peers.wake(group);
                if let Some(replica) = running {
                    self.awake.insert(group, replica.is_steady());
                } else {
                    self.awake.remove(group);
                }
            }
        }
    }

    /// Consumes the time elapsed up to `now`, and returns the number of ticks to run in this step.
    fn take_elapsed_ticks(&mut self, now: Now) -> u32 {
        let interval = self.config.heartbeat_interval;
        let ticked_at = *self.ticked_at.get_or_insert(now.monotonic.saturating_sub(self.config.tick_phase));
        let elapsed = now.monotonic.saturating_sub(ticked_at).as_nanos() / interval.as_nanos().max(1);
        let elapsed = u32::try_from(elapsed).unwrap_or(u32::MAX);
        // Cap the ticks, so that a delay of this worker cannot by itself make a follower campaign or a leader
        // step down.
        let ticks_max = u32::try_from(election_ticks(&self.config) / 2).unwrap_or(u32::MAX);
        self.ticked_at =
            Some(if elapsed > ticks_max { now.monotonic } else { ticked_at + interval * elapsed });
        // The ticks that an idle worker skipped must not be delivered to a replica that wakes now.
        let ticks = elapsed.min(if self.idle_until().is_some() { 1 } else { ticks_max });
        if ticks > 1 {
            self.awake.limit_pending_ticks(usize::try_from(ticks_max - ticks).unwrap_or(usize::MAX));
        }
        ticks
    }

    fn handle_input(
        &mut self,
        now: Now,
        input: Input,
        touched: &mut Vec<GroupId>,
        effects: &mut Vec<Effect>,
    ) {
        match input {
            Input::Tick => {}
            Input::Unreachable { node } => self.on_unreachable(node, touched, effects),
            Input::Throttle(groups) => touched.extend(self.admission.set_throttled(groups, self.partition)),
            Input::Open(state) => {
                touched.push(state.group);
                self.open(now, *state, effects);
            }
            Input::Close { group } => {
                touched.push(group);
                self.close(group, effects);
            }
            Input::Message(message) if message.r#type() == RaftMessageType::Beat => {
                self.record_beat(&message, now.monotonic);
                for message in coalesced_heartbeats::split(message) {
                    self.receive(now, message, touched, effects);
                }
            }
            Input::Message(message) => self.receive(now, message, touched, effects),
            Input::Group { group, event } => {
                match event {
                    GroupInput::Persisted { .. } => self.node.has_persisted = true,
                    GroupInput::HoldLog { after: Some(after) } => _ = self.log_holds.insert(group, after),
                    GroupInput::HoldLog { after: None } => _ = self.log_holds.remove(&group),
                    _ => {}
                }
                touched.push(group);
                self.handle(now, group, event, effects);
            }
        }
    }

    fn receive(
        &mut self,
        now: Now,
        message: RaftMessage,
        touched: &mut Vec<GroupId>,
        effects: &mut Vec<Effect>,
    ) {
        let group = GroupId(message.group);
        self.peers.round_trips.observe(&message, now.monotonic);
        touched.push(group);
        self.peers.record_wall_clock(NodeId(message.from_node), message.wall_ms, now.monotonic);
        self.deliver(now, message, effects);
    }

    fn deliver(&mut self, now: Now, message: RaftMessage, effects: &mut Vec<Effect>) {
        let group = GroupId(message.group);
        self.wake_if(group, |replica| replica.is_woken_by(&message), effects);
        match self.slots.get_mut(&group) {
            Some(slot @ Slot::Running(_)) => run_isolated(group, slot, effects, |replica, effects| {
                replica.set_now(now);
                replica.receive(message, effects)
            }),
            Some(Slot::Failed(status)) if status.replica.0 == message.to_replica => {
                effects.extend(stopped_response(&message).map(Effect::Send));
            }
            Some(Slot::Failed(_)) => {}
            None => self.early_messages.hold(message, now.monotonic + self.config.election_timeout / 2),
        }
    }

    fn handle(&mut self, now: Now, group: GroupId, event: GroupInput, effects: &mut Vec<Effect>) {
        self.wake_if(group, |_| wakes_group(&event), effects);
        let peers = &self.peers;
        let reason = match self.slots.get_mut(&group) {
            Some(slot @ Slot::Running(_)) => {
                return run_isolated(group, slot, effects, |replica, effects| {
                    replica.set_now(now);
                    replica.handle(event, peers, effects)
                });
            }
            Some(Slot::Failed(_)) => Refusal::Unavailable { cause: "its replica on this node has failed" },
            None => Refusal::NoLocalReplica,
        };
        // Only requests are refused. Other events for a closed or failed replica are ignored.
        refuse(group, event.request_ids(), &reason, effects);
    }

    fn wake_if(
        &mut self,
        group: GroupId,
        is_woken: impl FnOnce(&Replica) -> bool,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(Slot::Running(replica)) = self.slots.get(&group)
            && replica.is_hibernating()
            && is_woken(replica)
        {
            self.wake(group, effects);
        }
    }

    fn open(&mut self, now: Now, state: RaftState, effects: &mut Vec<Effect>) {
        let group = state.group;
        self.close(group, effects);
        let failed = failed_status(&state);
        let opened = catch_unwind(AssertUnwindSafe(|| Replica::open(&self.config, state, now)));
        let slot = match opened.unwrap_or_else(|panic| Err(ReplicaFault(panic_message(&*panic)))) {
            Ok(mut replica) => {
                replica.set_clocks(self.node.clocks.clone());
                replica.set_disk_stalled(self.node.is_disk_stalled);
                replica.hold_log(self.log_holds.get(&group).copied(), effects);
                Slot::Running(Box::new(replica))
            }
            Err(ReplicaFault(cause)) => {
                effects.push(Effect::ReplicaFailed { group, cause: cause.clone() });
                Slot::Failed(Box::new(ReplicaStatus { failure: Some(cause), ..failed }))
            }
        };
        self.slots.insert(group, slot);
        while let Some(message) = self.early_messages.pop(group) {
            self.deliver(now, message, effects);
        }
    }

    fn close(&mut self, group: GroupId, effects: &mut Vec<Effect>) {
        if let Some(Slot::Running(mut replica)) = self.slots.remove(&group) {
            replica.close(effects);
        }
    }

    fn on_unreachable(&mut self, node: NodeId, touched: &mut Vec<GroupId>, effects: &mut Vec<Effect>) {
        // A hibernating replica has no messages in flight that could be lost.
        for group in self.awake.groups() {
            let Some(slot) = self.slots.get_mut(&group) else { continue };
            touched.push(group);
            run_isolated(group, slot, effects, |replica, _| {
                replica.on_unreachable(node);
                Ok(())
            });
        }
    }

    /// Returns the status of the group's replica, or `None` if it is not open.
    #[must_use]
    pub fn status(&self, group: GroupId) -> Option<ReplicaStatus> {
        self.slots.get(&group).map(Slot::status)
    }

    /// Returns the replicas that lag, have a lagging follower, or know no leader, ordered by group ID.
    /// Hibernating replicas are skipped, so the cost does not grow with their number.
    pub fn lags(&self) -> impl Iterator<Item = ReplicaLag> {
        let awake = self.awake.groups().filter_map(|group| match self.slots.get(&group) {
            Some(Slot::Running(replica)) => Some(replica.lags()),
            _ => None,
        });
        awake.filter(|lag| lag.unapplied > 0 || lag.follower_lag_max > 0 || !lag.has_leader)
    }

    /// Returns the groups whose log compaction is delayed by a [hold](GroupInput::HoldLog), each with the
    /// bytes that are retained only because of the hold, rounded up to whole MiB.
    #[must_use]
    pub fn held_logs(&self) -> Vec<(GroupId, u64)> {
        let held = self.slots.iter().filter_map(|(group, slot)| match slot {
            Slot::Running(replica) if replica.held_log_bytes > 0 => Some((*group, replica.held_log_bytes)),
            _ => None,
        });
        held.collect()
    }

    /// Returns the status of all open replicas, ordered by group ID.
    pub fn statuses(&self) -> impl Iterator<Item = ReplicaStatus> {
        self.slots.values().map(Slot::status)
    }
}
