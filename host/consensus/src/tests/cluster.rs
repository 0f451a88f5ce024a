//! Simulates a cluster of Raft workers on one thread, with virtual time and configurable network and disk
//! faults. One seed determines the whole run.

use super::{
    checks::{Answer, InvariantChecker},
    node::{ApplyTask, Disk, HostedReplica, LogWrite, Machine, Node},
};
use crate::{
    Command, Effect, EntryBody, GroupInput, Input, Now, Partition, RaftMessage, RaftState, RaftWorker,
    RaftWorkerConfig, ReadMode, ReplicaStatus, Request, RequestId, Role, random::mix,
};
use bytes::Bytes;
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The fault rates and the maximum delays to inject.
#[derive(Clone, Debug)]
pub(super) struct Faults {
    pub(super) drop_per_mille: u64,
    pub(super) duplicate_per_mille: u64,
    pub(super) lost_snapshots_per_mille: u64,
    pub(super) message_delay_us_max: u64,
    pub(super) disk_delay_us_max: u64,
    pub(super) apply_delay_us_max: u64,
}

impl Faults {
    pub(super) const NONE: Self = Self {
        drop_per_mille: 0,
        duplicate_per_mille: 0,
        lost_snapshots_per_mille: 0,
        message_delay_us_max: 500,
        disk_delay_us_max: 1_000,
        apply_delay_us_max: 300,
    };
}

enum Event {
    Tick { node: NodeId },
    Deliver { from: NodeId, message: Box<RaftMessage> },
    SnapshotArrives { from: NodeId, incarnation: u64, snapshot: Box<Machine>, message: Box<RaftMessage> },
    WriteDone { node: NodeId, incarnation: u64, group: GroupId },
    ApplyDone { node: NodeId, incarnation: u64, group: GroupId },
    Fetch { node: NodeId, incarnation: u64, group: GroupId, first: u64, last: u64, bytes_max: usize },
    Input { node: NodeId, incarnation: u64, input: Box<Input> },
}

pub(super) struct Cluster {
    pub(super) now: Duration,
    pub(super) wall_offset_ms: BTreeMap<NodeId, i64>,
    /// The speed of each node's monotonic clock, in thousandths. The default is 1,000.
    pub(super) clock_rate_per_mille: BTreeMap<NodeId, u32>,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) faults: Faults,
    /// Added to the random delay of every message.
    pub(super) one_way_delay: Duration,
    /// The directed links, as sender and receiver, on which messages are dropped.
    pub(super) blocked_links: BTreeSet<(NodeId, NodeId)>,
    pub(super) checks: InvariantChecker,
    pub(super) config: RaftWorkerConfig,
    /// The effects that nodes emitted while `records_effects` was set, oldest first.
    pub(super) effects: Vec<(NodeId, Effect)>,
    pub(super) records_effects: bool,
    /// Whether snapshots are streamed from the currently applied state instead of read from disk.
    pub(super) streams_snapshots: bool,
    /// The maximum number of entries that a restarted replica has in memory.
    pub(super) entries_on_start_max: usize,
    /// The nodes whose disks complete no writes.
    pub(super) stuck_disks: BTreeSet<NodeId>,
    pub(super) stuck_machines: BTreeSet<NodeId>,
    /// The number of Raft workers of each node from its next start on. The default is one.
    pub(super) raft_workers: BTreeMap<NodeId, usize>,
    /// The Raft workers that are not stepped, by node and index, with their queued inputs.
    pub(super) stuck_raft_workers: BTreeMap<(NodeId, usize), Vec<Input>>,
    /// The total number of steps of all Raft workers other than each node's first (primary) one.
    pub(super) secondary_steps: usize,
    /// The nodes that emulate an earlier release, which neither sends nor receives log time and wall clocks.
    pub(super) nodes_without_log_time: BTreeSet<NodeId>,
    /// Whether a replica failure is recorded in `failures` instead of failing the test.
    pub(super) allows_failures: bool,
    pub(super) failures: BTreeMap<NodeId, String>,
    events: BTreeMap<(Duration, u64), Event>,
    sequence: u64,
    random_state: u64,
    last_request_id: u64,
}

/// The default group, which is the only one in most tests.
pub(super) const GROUP: GroupId = GroupId(1);

pub(super) fn voter(replica: u64) -> Member {
    Member { replica: ReplicaId(replica), node: NodeId(replica), role: MemberRole::Voter }
}

pub(super) fn voters(replicas: impl IntoIterator<Item = u64>) -> Vec<Member> {
    replicas.into_iter().map(voter).collect()
}

impl Cluster {
    /// Creates a cluster with nodes 1 to `nodes` and no groups.
    pub(super) fn without_groups(nodes: u64, seed: u64) -> Self {
        let mut config = RaftWorkerConfig::new(NodeId(0), seed);
        config.log_margin_entries = 5;
        let mut cluster = Self {
            now: Duration::ZERO,
            wall_offset_ms: BTreeMap::new(),
            clock_rate_per_mille: BTreeMap::new(),
            nodes: BTreeMap::new(),
            faults: Faults::NONE,
            one_way_delay: Duration::ZERO,
            blocked_links: BTreeSet::new(),
            checks: InvariantChecker::default(),
            config,
            effects: Vec::new(),
            records_effects: false,
            streams_snapshots: false,
            entries_on_start_max: usize::MAX,
            stuck_disks: BTreeSet::new(),
            raft_workers: BTreeMap::new(),
            stuck_raft_workers: BTreeMap::new(),
            secondary_steps: 0,
            stuck_machines: BTreeSet::new(),
            nodes_without_log_time: BTreeSet::new(),
            allows_failures: false,
            failures: BTreeMap::new(),
            events: BTreeMap::new(),
            sequence: 0,
            random_state: seed,
            last_request_id: 0,
        };
        for id in (1..=nodes).map(NodeId) {
            let node = Node {
                id,
                raft_workers: Vec::new(),
                incarnation: 0,
                groups: BTreeMap::new(),
                pending_requests: BTreeSet::new(),
            };
            cluster.nodes.insert(id, node);
            cluster.start(id);
        }
        cluster
    }

    /// Creates a cluster with one group on nodes 1 to `nodes`. Replica IDs equal node IDs.
    pub(super) fn new(nodes: u64, seed: u64) -> Self {
        let mut cluster = Self::without_groups(nodes, seed);
        cluster.create(GROUP, &voters(1..=nodes));
        cluster
    }

    /// Like `new`, but first applies `change` to the Raft worker configuration.
    pub(super) fn with_config(nodes: u64, seed: u64, change: impl FnOnce(&mut RaftWorkerConfig)) -> Self {
        let mut cluster = Self::without_groups(nodes, seed);
        change(&mut cluster.config);
        for id in (1..=nodes).map(NodeId) {
            cluster.crash(id);
            cluster.start(id);
        }
        cluster.create(GROUP, &voters(1..=nodes));
        cluster
    }

    pub(super) fn create(&mut self, group: GroupId, members: &[Member]) {
        for member in members {
            self.open_replica(member.node, RaftState::bootstrap(group, member.replica, members.to_vec()));
        }
    }

    pub(super) fn open_replica(&mut self, node: NodeId, start: RaftState) {
        let hosted = HostedReplica::new(Disk::new(&start));
        let host = self.node(node);
        host.groups.insert(start.group, hosted);
        self.input(node, Input::Open(Box::new(start)));
    }

    /// Closes the node's replica of `group`, and deletes its data.
    pub(super) fn destroy(&mut self, node: NodeId, group: GroupId) {
        self.input(node, Input::Close { group });
        self.node(node).groups.remove(&group);
    }

    pub(super) fn random_below(&mut self, below: u64) -> u64 {
        self.random_state = mix(&[self.random_state, 1]);
        self.random_state % below.max(1)
    }

    pub(super) fn chance(&mut self, per_mille: u64) -> bool {
        self.random_below(1_000) < per_mille
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a node of the cluster")
    }

    pub(super) fn hosted(&self, node: u64, group: GroupId) -> &HostedReplica {
        &self.nodes[&NodeId(node)].groups[&group]
    }

    pub(super) fn machine(&self, node: u64) -> &Machine {
        &self.hosted(node, GROUP).machine
    }

    pub(super) fn status(&self, node: u64) -> ReplicaStatus {
        self.status_of(NodeId(node), GROUP).expect("an open replica")
    }

    pub(super) fn status_of(&self, node: NodeId, group: GroupId) -> Option<ReplicaStatus> {
        self.nodes[&node].raft_workers.iter().find_map(|raft_worker| raft_worker.status(group))
    }

    fn schedule(&mut self, delay: Duration, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + delay, self.sequence), event);
    }

    fn random_delay(&mut self, us_max: u64) -> Duration {
        Duration::from_micros(1 + self.random_below(us_max))
    }

    pub(super) fn start(&mut self, id: NodeId) {
        let seed = mix(&[self.config.seed, id.0, self.nodes[&id].incarnation]);
        let config = RaftWorkerConfig { node: id, seed, ..self.config.clone() };
        let entries_max = self.entries_on_start_max;
        let partition = Partition::new(self.raft_workers.get(&id).copied().unwrap_or(1));
        let node = self.node(id);
        node.raft_workers = RaftWorker::for_node(config, partition).expect("the configuration is valid");
        let mut inputs = Vec::new();
        for (group, hosted) in &mut node.groups {
            *hosted = HostedReplica::new(hosted.disk.clone());
            inputs.push(Input::Open(Box::new(hosted.disk.raft_state(*group, entries_max))));
            if let Some(newest) = hosted.disk.snapshots.values().next_back() {
                inputs.push(Input::group(*group, GroupInput::SnapshotTaken(newest.applied)));
            }
        }
        self.step(id, inputs);
        let delay = self.random_delay(100_000);
        self.schedule(delay, Event::Tick { node: id });
    }

    /// Crashes a node, which loses all state that is not on disk. Some of its pending writes may survive.
    pub(super) fn crash(&mut self, id: NodeId) {
        let surviving_writes = self.random_below(3);
        let node = self.node(id);
        node.raft_workers.clear();
        node.incarnation += 1;
        for hosted in node.groups.values_mut() {
            for write in hosted.write_queue.drain(..).take(usize::try_from(surviving_writes).expect("small"))
            {
                if let LogWrite::Persist(persist) = write {
                    hosted.disk.write(&persist);
                } else {
                    break;
                }
            }
        }
        let requests = std::mem::take(&mut node.pending_requests);
        self.checks.drop_requests(&requests);
    }

    pub(super) fn is_up(&self, id: NodeId) -> bool {
        !self.nodes[&id].raft_workers.is_empty()
    }

    /// Partitions the given nodes from all others, in both directions.
    pub(super) fn isolate(&mut self, isolated: &[u64]) {
        let all: Vec<NodeId> = self.nodes.keys().copied().collect();
        for one in &all {
            for other in &all {
                if isolated.contains(&one.0) != isolated.contains(&other.0) {
                    self.blocked_links.insert((*one, *other));
                }
            }
        }
    }

    pub(super) fn heal(&mut self) {
        self.blocked_links.clear();
    }

    pub(super) fn input(&mut self, node: NodeId, input: Input) {
        self.step(node, vec![input]);
    }

    pub(super) fn new_request(&mut self, node: NodeId, group: GroupId) -> RequestId {
        self.last_request_id += 1;
        let request = RequestId(self.last_request_id);
        self.checks.on_request(group, request);
        self.node(node).pending_requests.insert(request);
        request
    }

    pub(super) fn propose(&mut self, node: u64, command: &[u8]) -> RequestId {
        self.propose_to(NodeId(node), GROUP, command)
    }

    pub(super) fn propose_to(&mut self, node: NodeId, group: GroupId, command: &[u8]) -> RequestId {
        let request = self.new_request(node, group);
        let command = Bytes::copy_from_slice(command);
        self.checks.commands.insert(request, command.clone());
        self.input(node, Input::command(group, request, Command::new(command)));
        request
    }

    pub(super) fn read(&mut self, node: u64) -> RequestId {
        self.read_with_mode(node, ReadMode::Linearizable)
    }

    pub(super) fn read_with_mode(&mut self, node: u64, mode: ReadMode) -> RequestId {
        let request = self.new_request(NodeId(node), GROUP);
        self.input(NodeId(node), Input::request(GROUP, request, Request::Read(mode)));
        request
    }

    pub(super) fn transfer(&mut self, node: NodeId, to: Option<ReplicaId>) -> RequestId {
        let request = self.new_request(node, GROUP);
        self.input(node, Input::request(GROUP, request, Request::TransferLeader { to }));
        request
    }

    pub(super) fn change_members(&mut self, node: u64, members: Vec<Member>) -> RequestId {
        self.change_members_with_promotion(node, members, false)
    }

    pub(super) fn change_members_with_promotion(
        &mut self,
        node: u64,
        members: Vec<Member>,
        promote_when_caught_up: bool,
    ) -> RequestId {
        let request = self.new_request(NodeId(node), GROUP);
        self.input(
            NodeId(node),
            Input::request(
                GROUP,
                request,
                Request::ChangeMembers { members, promote_when_caught_up, replacing: None },
            ),
        );
        request
    }

    /// Takes a snapshot of the node's applied state, and reports it to the Raft worker.
    pub(super) fn snapshot(&mut self, node: NodeId, group: GroupId) {
        let Some(hosted) = self.node(node).groups.get_mut(&group) else { return };
        let machine = hosted.machine.clone();
        let point = machine.applied;
        hosted.disk.machine = machine.clone();
        hosted.disk.snapshots.insert(point.index, machine);
        while hosted.disk.snapshots.len() > 2 {
            hosted.disk.snapshots.pop_first();
        }
        self.input(node, Input::group(group, GroupInput::SnapshotTaken(point)));
    }

    pub(super) fn step(&mut self, id: NodeId, inputs: Vec<Input>) {
        let offset = self.wall_offset_ms.get(&id).copied().unwrap_or(0);
        let wall_ms = u64::try_from(self.now.as_millis()).expect("milliseconds") + 1_000_000;
        let rate = self.clock_rate_per_mille.get(&id).copied().unwrap_or(1_000);
        let now = Now { monotonic: self.now * rate / 1_000, wall_ms: wall_ms.saturating_add_signed(offset) };
        let raft_workers = &mut self.nodes.get_mut(&id).expect("a node of the cluster").raft_workers;
        let parts = Partition::new(raft_workers.len()).split(inputs);
        let mut effects = Vec::new();
        for (index, (raft_worker, mut inputs)) in raft_workers.iter_mut().zip(parts).enumerate() {
            let is_idle = raft_worker.idle_until().is_some_and(|until| now.monotonic < until);
            if let Some(waiting) = self.stuck_raft_workers.get_mut(&(id, index)) {
                waiting.append(&mut inputs);
            } else if !is_idle || inputs.iter().any(|input| *input != Input::Tick) {
                self.secondary_steps += usize::from(index != Partition::PRIMARY);
                raft_worker.step(now, &mut inputs, &mut effects);
            }
        }
        for effect in effects {
            self.execute(id, effect);
        }
    }

    fn execute(&mut self, id: NodeId, effect: Effect) {
        if self.records_effects {
            self.effects.push((id, effect.clone()));
        }
        let incarnation = self.nodes[&id].incarnation;
        match effect {
            Effect::Persist(persist) => self.schedule_write(id, persist.group, LogWrite::Persist(persist)),
            Effect::CompactLog { group, truncated, configuration } => {
                self.schedule_write(id, group, LogWrite::Compact { truncated, configuration });
            }
            Effect::Send(message) => self.send(id, &message),
            Effect::SendSnapshot { id: transfer, node, message } => {
                let crate::SnapshotTransferId { group, to, .. } = transfer;
                assert_eq!((message.to_replica, message.to_node), (to.0, node.0));
                let index = message.snapshot.as_ref().expect("a snapshot").index;
                let hosted = &self.nodes[&id].groups[&group];
                let (snapshot, message) = if self.streams_snapshots {
                    let machine = hosted.machine.clone();
                    let message =
                        crate::with_snapshot_point(message, machine.applied, &machine.configuration);
                    (Some(machine), message)
                } else {
                    (hosted.disk.snapshots.get(&index).cloned(), message)
                };
                let lost = self.faults.lost_snapshots_per_mille;
                let delay = self.random_delay(self.faults.message_delay_us_max * 10);
                if let (Some(snapshot), false) = (snapshot, self.chance(lost)) {
                    let (snapshot, message) = (Box::new(snapshot), Box::new(message));
                    self.schedule(delay, Event::SnapshotArrives { from: id, incarnation, snapshot, message });
                } else {
                    let input = Box::new(Input::group(
                        group,
                        GroupInput::SnapshotSent { id: transfer, delivered: false },
                    ));
                    self.schedule(delay, Event::Input { node: id, incarnation, input });
                }
            }
            Effect::Apply { group, entries } => {
                for (entry, requests) in entries {
                    let hosted = self.node(id).groups.get_mut(&group).expect("a group of this node");
                    let previous_index = std::mem::replace(&mut hosted.delivered_index, entry.index);
                    self.checks.on_apply(group, previous_index, &entry, &requests);
                    self.schedule_apply(id, group, ApplyTask::Apply(entry));
                }
            }
            Effect::Restore { group, point, .. } => {
                self.schedule_apply(id, group, ApplyTask::Restore { point });
            }
            // The simulated disk stores snapshots by index, and the same snapshot may arrive again, so none
            // is deleted.
            Effect::SnapshotUnused { .. } => {}
            Effect::Fetch { group, first, last, bytes_max } => {
                assert!(first <= last, "the range to fetch is not empty");
                let delay = self.random_delay(self.faults.disk_delay_us_max);
                self.schedule(delay, Event::Fetch { node: id, incarnation, group, first, last, bytes_max });
            }
            Effect::Refused { request, reason, .. } => {
                self.record_answer(id, request, Answer::Refused(reason));
            }
            Effect::ReadReady { request, index, .. } => {
                self.record_answer(id, request, Answer::Read { index });
            }
            Effect::LeaderTransferred { request, leader, .. } => {
                self.record_answer(id, request, Answer::Transferred { to: leader.replica });
            }
            Effect::RoleChanged { group, role, term, .. } => {
                let replica = self.nodes[&id].groups.get(&group).map(|hosted| hosted.disk.replica);
                if let Some(replica) = replica {
                    self.checks.on_role_changed(group, replica, role, term);
                }
            }
            Effect::LeaderEstablished { group, term } => {
                let log = &self.checks.committed[&group];
                assert!(
                    log.values().any(|(entry_term, _)| *entry_term == term),
                    "an entry of term {term} is committed"
                );
            }
            Effect::SetLogTime { .. }
            | Effect::CancelSnapshot(_)
            | Effect::ReplicationStalled { .. }
            | Effect::ClockReportChanged(_)
            | Effect::DiskStalled(_)
            | Effect::HibernationImminent { .. }
            | Effect::Hibernated { .. } => {}
            Effect::SnapshotWanted { group, .. } if self.streams_snapshots => {
                let applied = self.nodes[&id].groups[&group].machine.applied;
                self.input(id, Input::group(group, GroupInput::SnapshotStreamable(applied)));
            }
            Effect::SnapshotWanted { group, .. } => self.snapshot(id, group),
            Effect::ReplicaFailed { cause, .. } if self.allows_failures => {
                self.failures.insert(id, cause);
            }
            Effect::ReplicaFailed { group, cause } => panic!("node {id}: group {group} failed: {cause}"),
        }
    }

    fn record_answer(&mut self, id: NodeId, request: RequestId, answer: Answer) {
        self.node(id).pending_requests.remove(&request);
        self.checks.on_answer(request, answer);
    }

    fn send(&mut self, from: NodeId, message: &RaftMessage) {
        let (drops, duplicates) = (self.faults.drop_per_mille, self.faults.duplicate_per_mille);
        let copies = if self.chance(drops) { 0 } else { 1 + u64::from(self.chance(duplicates)) };
        let mut message = message.clone();
        if self.nodes_without_log_time.contains(&from)
            || self.nodes_without_log_time.contains(&NodeId(message.to_node))
        {
            (message.group_ms, message.wall_ms) = (0, 0);
            message.merged.iter_mut().for_each(|heartbeat| heartbeat.group_ms = 0);
        }
        for _ in 0..copies {
            let delay = self.one_way_delay + self.random_delay(self.faults.message_delay_us_max);
            self.schedule(delay, Event::Deliver { from, message: Box::new(message.clone()) });
        }
    }

    fn schedule_write(&mut self, id: NodeId, group: GroupId, write: LogWrite) {
        let delay = self.random_delay(self.faults.disk_delay_us_max);
        let node = self.node(id);
        let incarnation = node.incarnation;
        node.groups.get_mut(&group).expect("a group of this node").write_queue.push_back(write);
        self.schedule(delay, Event::WriteDone { node: id, incarnation, group });
    }

    fn schedule_apply(&mut self, id: NodeId, group: GroupId, task: ApplyTask) {
        let delay = self.random_delay(self.faults.apply_delay_us_max);
        let node = self.node(id);
        let incarnation = node.incarnation;
        node.groups.get_mut(&group).expect("a group of this node").apply_queue.push_back(task);
        self.schedule(delay, Event::ApplyDone { node: id, incarnation, group });
    }

    /// Processes the next event. Returns `false` if there are no more events.
    pub(super) fn next_event(&mut self) -> bool {
        let Some(((at, _), event)) = self.events.pop_first() else { return false };
        self.now = self.now.max(at);
        match event {
            Event::Tick { node } => {
                if self.is_up(node) {
                    self.step(node, vec![Input::Tick]);
                    self.schedule(Duration::from_millis(50), Event::Tick { node });
                }
            }
            Event::Deliver { from, message } => {
                let to = NodeId(message.to_node);
                if !self.blocked_links.contains(&(from, to)) && self.nodes.contains_key(&to) {
                    self.step(to, vec![Input::Message(*message)]);
                }
            }
            Event::SnapshotArrives { from, incarnation, snapshot, message } => {
                self.on_snapshot_arrival(from, incarnation, *snapshot, *message);
            }
            Event::WriteDone { node, incarnation, group } => self.on_write_done(node, incarnation, group),
            Event::ApplyDone { node, incarnation, group } => self.on_apply_done(node, incarnation, group),
            Event::Fetch { node, incarnation, group, first, last, bytes_max } => {
                if self.nodes[&node].incarnation == incarnation
                    && let Some(hosted) = self.nodes[&node].groups.get(&group)
                {
                    let entries = hosted.disk.read_entries(first, last, bytes_max);
                    self.input(node, Input::group(group, GroupInput::Fetched { first, entries }));
                }
            }
            Event::Input { node, incarnation, input } => {
                if self.nodes[&node].incarnation == incarnation {
                    self.input(node, *input);
                }
            }
        }
        true
    }

    fn on_snapshot_arrival(
        &mut self,
        from: NodeId,
        incarnation: u64,
        snapshot: Machine,
        message: RaftMessage,
    ) {
        let (group, to) = (GroupId(message.group), NodeId(message.to_node));
        let reachable = !self.blocked_links.contains(&(from, to)) && self.is_up(to);
        let target = self.node(to).groups.get_mut(&group);
        let target = target.filter(|hosted| hosted.disk.replica.0 == message.to_replica);
        let delivered = reachable && target.is_some();
        let id = crate::SnapshotTransferId { group, to: ReplicaId(message.to_replica), term: message.term };
        if let (Some(hosted), true) = (target, delivered) {
            hosted.disk.snapshots.insert(snapshot.applied.index, snapshot);
            self.input(to, Input::Message(message));
        }
        if self.nodes[&from].incarnation == incarnation {
            self.input(from, Input::group(group, GroupInput::SnapshotSent { id, delivered }));
        }
    }

    fn on_write_done(&mut self, id: NodeId, incarnation: u64, group: GroupId) {
        if self.nodes[&id].incarnation != incarnation {
            return;
        }
        if self.stuck_disks.contains(&id) {
            self.schedule(Duration::from_millis(10), Event::WriteDone { node: id, incarnation, group });
            return;
        }
        let Some(hosted) = self.node(id).groups.get_mut(&group) else { return };
        match hosted.write_queue.pop_front() {
            Some(LogWrite::Persist(persist)) => {
                hosted.disk.write(&persist);
                self.input(id, Input::group(group, GroupInput::Persisted { sequence: persist.sequence }));
            }
            Some(LogWrite::Compact { truncated, configuration }) => {
                hosted.disk.compact(truncated, &configuration);
            }
            None => {}
        }
    }

    fn on_apply_done(&mut self, id: NodeId, incarnation: u64, group: GroupId) {
        if self.nodes[&id].incarnation != incarnation {
            return;
        }
        if self.stuck_machines.contains(&id) {
            self.schedule(Duration::from_millis(10), Event::ApplyDone { node: id, incarnation, group });
            return;
        }
        let persists_state = self.chance(300);
        let Some(hosted) = self.node(id).groups.get_mut(&group) else { return };
        let input = match hosted.apply_queue.pop_front() {
            Some(ApplyTask::Apply(entry)) => {
                hosted.machine.apply(&entry);
                if persists_state {
                    hosted.disk.machine = hosted.machine.clone();
                }
                Input::group(group, GroupInput::Applied { index: entry.index })
            }
            Some(ApplyTask::Restore { point }) => {
                let snapshot = hosted.disk.snapshots.get(&point.index).expect("a snapshot that has arrived");
                assert_eq!(snapshot.applied, point);
                hosted.machine = snapshot.clone();
                hosted.disk.machine = snapshot.clone();
                hosted.delivered_index = point.index;
                Input::group(group, GroupInput::Restored { index: point.index, time_ms: snapshot.time_ms })
            }
            None => return,
        };
        self.input(id, input);
    }

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.events.first_key_value().is_some_and(|((at, _), _)| *at <= end) {
            self.next_event();
        }
        self.now = end;
    }

    pub(super) fn run_ms(&mut self, time_ms: u64) {
        self.run(Duration::from_millis(time_ms));
    }

    /// Runs until `condition` holds, and panics if it does not within a simulated minute.
    #[track_caller]
    pub(super) fn run_until(&mut self, description: &str, condition: impl Fn(&Self) -> bool) {
        let end = self.now + Duration::from_secs(60);
        while !condition(self) {
            assert!(
                self.now < end && self.next_event(),
                "timed out waiting for: {description}\n{}",
                self.describe()
            );
        }
    }

    /// Describes the state of all replicas, for a failure message.
    fn describe(&self) -> String {
        let up = self
            .nodes
            .values()
            .flat_map(|node| node.raft_workers.iter().map(|raft_worker| (node.id, raft_worker)));
        let lines = up.flat_map(|(id, raft_worker)| {
            raft_worker.statuses().map(move |status| format!("node {id}: {status:?}"))
        });
        let disks = self.nodes.values().flat_map(|node| {
            let hosted = node.groups.iter();
            hosted.map(|(group, hosted)| {
                let snapshots: Vec<u64> = hosted.disk.snapshots.keys().copied().collect();
                let (replica, machine) = (hosted.disk.replica, hosted.machine.applied.index);
                format!(
                    "node {}: group {group}, replica {replica}: snapshots {snapshots:?}, applied {machine}",
                    node.id
                )
            })
        });
        lines.chain(disks).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        let leads = |id: &NodeId| self.status_of(*id, group).filter(|status| status.role == Role::Leader);
        let leaders = self.nodes.keys().filter_map(|id| leads(id).map(|status| (status.term, *id)));
        leaders.max().map(|(_, id)| id)
    }

    /// Runs until a leader has committed an entry in its term, and returns its node ID.
    #[track_caller]
    pub(super) fn wait_for_leader(&mut self) -> u64 {
        self.wait_for_leader_excluding(&[])
    }

    /// Like `wait_for_leader`, but ignores the nodes in `excluded`.
    #[track_caller]
    pub(super) fn wait_for_leader_excluding(&mut self, excluded: &[u64]) -> u64 {
        let established = |cluster: &Self| {
            let ids = cluster.nodes.keys().filter(|id| !excluded.contains(&id.0));
            let statuses = ids.filter_map(|id| cluster.status_of(*id, GROUP).map(|status| (status, id.0)));
            let leading = statuses.filter(|(status, _)| {
                status.role == Role::Leader
                    && cluster.checks.log_point(GROUP, status.commit).term == status.term
            });
            leading.map(|(_, id)| id).next()
        };
        self.run_until("a leader", |cluster| established(cluster).is_some());
        established(self).expect("a leader")
    }

    #[track_caller]
    pub(super) fn wait_for_answer(&mut self, request: RequestId) -> Answer {
        self.run_until("an answer", |cluster| !cluster.checks.is_pending(request));
        self.checks.answers[&request].clone()
    }

    /// Proposes `command` to the current leader, retrying until it is applied. Returns its index.
    #[track_caller]
    pub(super) fn commit(&mut self, command: &[u8]) -> u64 {
        loop {
            let leader = self.wait_for_leader();
            let request = self.propose(leader, command);
            if let Answer::Applied { index } = self.wait_for_answer(request) {
                return index;
            }
        }
    }

    /// Runs until the given nodes have applied the log up to `index`.
    #[track_caller]
    pub(super) fn wait_for_applied(&mut self, nodes: impl IntoIterator<Item = u64>, index: u64) {
        for node in nodes {
            self.run_until("applied", |cluster| cluster.machine(node).applied.index >= index);
        }
    }

    /// Returns the number of commands in each committed entry that has commands.
    pub(super) fn command_counts(&self) -> Vec<usize> {
        let bodies = self.checks.committed[&GROUP].values().map(|(_, body)| body);
        let counts = bodies.filter_map(|body| match body {
            EntryBody::Commands { commands, .. } => Some(commands.len()),
            _ => None,
        });
        counts.collect()
    }
}
