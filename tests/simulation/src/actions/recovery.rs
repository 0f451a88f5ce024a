//! Makes groups permanently lose a majority of their voters, and recovers them from the survivors as an
//! operator would.

use crate::{Bug, checks::Invariant, cluster::Simulation, disk::lock, events::Event};
use quorate_catalog::plugin_sources;
use quorate_consensus::{Configuration, EntryBody, Input, Refusal, Request, RequestId, Role};
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeSet, time::Duration};

/// The longest interval between the operator's checks of a group that has lost its quorum.
const POLL_INTERVAL_MS_MAX: u64 = 1_500;
/// The longest time after a recovery until a stopped node restarts.
const RESTART_DELAY_MS_MAX: u64 = 3_000;

/// The number of refused recoveries after which the operator leaves the witnesses out of the survivors.
const REFUSALS_MAX: u32 = 6;
/// How long all nodes must have been connected before a needless recovery is certain to be refused.
const STABLE_PERIOD: Duration = Duration::from_secs(2);

/// A group that has lost a majority of its voters, and the progress of its recovery.
#[derive(Debug)]
pub(crate) struct QuorumLoss {
    group: GroupId,
    /// The group's epoch before the recovery.
    epoch: u64,
    survivors: Vec<Member>,
    lost: Vec<ReplicaId>,
    /// The first node that applied the survivors' configuration, and the index of that entry.
    recovered_at: Option<(NodeId, u64)>,
    /// The nodes of the lost voters. They stay down until the group is recovered.
    down: BTreeSet<NodeId>,
    /// The number of recovery requests that were refused.
    refusals: u32,
    /// The recovery request in flight, and the node that received it.
    pending_request: Option<(NodeId, RequestId)>,
}

impl QuorumLoss {
    pub(super) fn new(
        (group, epoch): (GroupId, u64),
        survivors: Vec<Member>,
        lost: Vec<ReplicaId>,
        down: BTreeSet<NodeId>,
    ) -> Self {
        Self { group, epoch, survivors, lost, recovered_at: None, down, refusals: 0, pending_request: None }
    }
}

impl Simulation {
    /// Returns whether the node must not be restarted for now.
    pub(crate) fn is_kept_down(&self, id: NodeId) -> bool {
        self.removed_nodes.contains(&id)
            || self.quorum_loss.as_ref().is_some_and(|loss| loss.down.contains(&id))
    }

    /// Returns whether the group is waiting for its recovery.
    pub(super) fn has_lost_majority(&self, group: GroupId) -> bool {
        self.quorum_loss.as_ref().is_some_and(|loss| loss.group == group)
    }

    /// Returns whether the operator's recovery request for the group is in flight at this node.
    pub(crate) fn is_recovering_at(&self, id: NodeId, group: GroupId) -> bool {
        self.quorum_loss.as_ref().is_some_and(|loss| {
            loss.group == group && loss.pending_request.is_some_and(|(node, _)| node == id)
        })
    }

    /// Returns whether `current` is the newest committed configuration on the member's disk.
    pub(crate) fn has_committed_configuration(
        &self,
        member: &Member,
        group: GroupId,
        current: &Configuration,
    ) -> bool {
        let Some(log) = self.nodes[&member.node].disk.log(group) else { return false };
        let log = lock(log);
        let newest =
            log.entries.range(..=log.hard_state.commit).rev().find_map(|(_, entry)| match EntryBody::decode(
                &entry.data,
            ) {
                Ok(EntryBody::Configuration(configuration)) => Some(configuration),
                _ => None,
            });
        log.replica == member.replica && newest.as_ref().unwrap_or(&log.configuration) == current
    }

    /// Crashes a majority of the group's voters and destroys their replicas. Sometimes one of the replicas
    /// stays intact, and returns after the group has been recovered without it.
    pub(crate) fn lose_majority(&mut self, group: GroupId) {
        let is_settled = self.catalog().group(group).is_some_and(|group| group.pending_change.is_none());
        let current = self.configuration(group).filter(|current| !current.is_joint());
        let is_eligible = is_settled && self.quorum_loss.is_none() && !self.has_broken_replica(group);
        let Some(current) = current.filter(|_| is_eligible) else { return };
        let mut voters: Vec<Member> =
            current.members.iter().filter(|member| member.role.is_voting()).copied().collect();
        let candidates = |member: &&Member| {
            member.role == MemberRole::Voter && self.has_committed_configuration(member, group, &current)
        };
        let candidates: Vec<Member> = voters.iter().filter(candidates).copied().collect();
        let Some(first) = self.random.disruptions.pick(&candidates) else { return };
        let half = voters.len() / 2;
        let mut survivors = vec![first];
        voters.retain(|voter| voter.replica != first.replica);
        let mut lost = Vec::new();
        for voter in voters {
            let spared = self.random.disruptions.chance(400);
            if spared && survivors.len() < half && self.has_committed_configuration(&voter, group, &current) {
                survivors.push(voter);
            } else {
                lost.push(voter);
            }
        }
        if survivors.len() > half {
            return;
        }
        for learner in current.members.iter().filter(|member| !member.role.is_voting()) {
            let spared = self.random.disruptions.chance(500);
            if spared && self.has_committed_configuration(learner, group, &current) {
                survivors.push(*learner);
            }
        }
        let returning =
            self.random.disruptions.chance(500).then(|| self.random.disruptions.pick(&lost)).flatten();
        // A returning replica with an outdated configuration could consider itself a quorum.
        let returning = returning.filter(|candidate| {
            current.voters().count() > 2
                && candidate.role.is_voting()
                && self.has_committed_configuration(candidate, group, &current)
        });
        let down: BTreeSet<NodeId> = lost.iter().map(|member| member.node).collect();
        if !self.catalog_has_quorum_without(&down) || !self.survivors_have_plugin(group, &survivors, &down) {
            return;
        }
        self.coverage.majorities_lost += 1;
        let is_lost = |member: &&Member| !survivors.iter().any(|survivor| survivor.replica == member.replica);
        let lost_replicas = current.members.iter().filter(is_lost).map(|member| member.replica).collect();
        self.begin_quorum_loss(QuorumLoss::new((group, current.epoch), survivors, lost_replicas, down));
        for member in lost {
            self.crash_node(member.node);
            if returning.is_none_or(|candidate| candidate.replica != member.replica) {
                self.node(member.node).disk.damage(group, member.replica);
            }
        }
    }

    /// Returns whether every surviving data replica has the group's plugin or can fetch it. Otherwise, the
    /// recovered group could not run.
    fn survivors_have_plugin(&self, group: GroupId, survivors: &[Member], down: &BTreeSet<NodeId>) -> bool {
        let catalog = self.catalog();
        let Some(record) = catalog.group(group) else { return false };
        let has_plugin =
            |node: NodeId| !down.contains(&node) && self.nodes[&node].plugins.contains(&record.digest);
        survivors.iter().filter(|survivor| !survivor.role.is_witness()).all(|survivor| {
            let holders = plugin_sources(&catalog, survivor.node, Some(record), record.digest);
            has_plugin(survivor.node) || holders.into_iter().any(has_plugin)
        })
    }

    /// Returns whether the catalog keeps its quorum without the nodes in `down`. A restarted node needs the
    /// catalog to learn about its groups.
    fn catalog_has_quorum_without(&self, down: &BTreeSet<NodeId>) -> bool {
        let committed = self.checks.configuration(GroupId::CATALOG).filter(|current| !current.is_joint());
        let voters: Vec<NodeId> = committed.map_or_else(
            || self.plan.initial_node_ids().collect(),
            |current| {
                let voters = current.members.iter().filter(|member| member.role.is_voting());
                voters.map(|member| member.node).collect()
            },
        );
        voters.iter().filter(|node| !down.contains(node)).count() > voters.len() / 2
            && self.catalog().catalog_members().voters.iter().all(|voter| voters.contains(voter))
    }

    /// Checks the group that has lost its quorum, and requests a recovery unless a request is already in
    /// flight.
    pub(crate) fn poll_recovery(&mut self) {
        let Some(loss) = &self.quorum_loss else { return };
        let (group, survivors) = (loss.group, loss.survivors.clone());
        let is_waiting = loss.pending_request.is_some_and(|(_, request)| self.is_request_pending(request));
        if self.catalog().was_deleted(group) {
            return self.end_quorum_loss();
        }
        if let Some((node, index)) = loss.recovered_at {
            // The operator learns of a successful recovery only after it is durable.
            let log = self.nodes[&node].disk.log(group).map(|log| lock(log).hard_state.commit);
            if log.is_some_and(|commit| commit >= index) {
                self.coverage.recoveries += 1;
                return self.end_quorum_loss();
            }
        }
        let delay_ms = self.random.disruptions.between(100, POLL_INTERVAL_MS_MAX);
        self.schedule(Duration::from_millis(delay_ms), Event::PollRecovery);
        if is_waiting {
            return;
        }
        let mut best = None;
        for member in survivors.iter().filter(|member| !member.role.is_witness()) {
            if let Some(status) = self.status(member.node, group) {
                best = best.max(Some((status.last.term, status.last.index, member.node)));
            }
        }
        let Some((_, _, node)) = best else { return };
        let request = self.register_request(node);
        if let Some(loss) = &mut self.quorum_loss {
            loss.pending_request = Some((node, request));
        }
        self.coverage.recoveries_requested += 1;
        let survivors = survivors.iter().map(|member| member.replica).collect();
        let is_range = self.catalog().group(group).is_some_and(|group| group.range.is_some())
            && self.settings.bug != Some(Bug::RecoverAsUnsharded);
        self.notify_raft(node, [Input::request(group, request, Request::Recover { survivors, is_range })]);
    }

    /// Requests the recovery of a healthy group, as a mistaken operator would. `check_recovery_was_needed`
    /// reports a violation if the request succeeds.
    pub(super) fn recover_needlessly(&mut self, group: GroupId) {
        let Some(leader) = self.leader_of(group).filter(|_| !group.is_catalog()) else { return };
        let Some(current) = self.configuration(group).filter(|current| !current.is_joint()) else { return };
        let voters: Vec<Member> =
            current.members.iter().filter(|member| member.role == MemberRole::Voter).copied().collect();
        let healthy = |member: &Member| {
            let node = &self.nodes[&member.node];
            let local = node.running.as_ref()?.replicas.get(&group)?;
            (node.suspended_until.is_none() && local.replica_id == member.replica).then_some(())
        };
        let is_stable = self.is_stable() && self.quorum_loss.is_none();
        if is_stable && voters.len() > 1 && voters.iter().all(|voter| healthy(voter).is_some()) {
            let target = self.random.disruptions.pick(&voters).map_or(leader, |voter| voter.node);
            let Some(target_replica) =
                voters.iter().find(|voter| voter.node == target).map(|voter| voter.replica)
            else {
                return;
            };
            let request = self.register_request(target);
            self.needless_recoveries.insert(request);
            self.coverage.recoveries_needless += 1;
            self.notify_raft(
                target,
                [Input::request(
                    group,
                    request,
                    Request::Recover { survivors: vec![target_replica], is_range: false },
                )],
            );
        }
    }

    /// Returns whether all nodes have been connected, and no disk has stalled, for at least `STABLE_PERIOD`.
    pub(crate) fn is_stable(&self) -> bool {
        let stalled = self.nodes.values().map(|node| node.stalled_until).max().unwrap_or_default();
        self.now > self.last_disruption.max(stalled) + STABLE_PERIOD && self.network.is_fully_connected()
    }

    /// Handles the refusal of any request, and updates the recovery if it was the recovery request.
    pub(crate) fn on_recovery_refused(&mut self, request: RequestId, reason: &Refusal) {
        self.needless_recoveries.remove(&request);
        if let Some(loss) = &mut self.quorum_loss
            && loss.pending_request.is_some_and(|(_, pending)| pending == request)
        {
            loss.pending_request = None;
            if matches!(reason, Refusal::NotRecovered { .. }) {
                self.coverage.recoveries_refused += 1;
                loss.refusals += 1;
                if loss.refusals >= REFUSALS_MAX && loss.recovered_at.is_none() {
                    // The repeated refusals mean that a witness has a longer log than every survivor that
                    // could lead, so leave the witnesses out.
                    let (witnesses, others): (Vec<Member>, Vec<Member>) =
                        loss.survivors.iter().partition(|survivor| survivor.role.is_witness());
                    loss.survivors = others;
                    loss.lost.extend(witnesses.iter().map(|witness| witness.replica));
                }
            }
        }
    }

    /// If this replica has become the leader through a recovery, makes its log the history that the checks
    /// expect from now on. The committed entries that it lacks are lost, and all replicas other than the
    /// survivors are marked as excluded.
    pub(crate) fn start_history_if_recovering(&mut self, id: NodeId, group: GroupId) {
        if !self.is_recovering_at(id, group) {
            return;
        }
        let Some(log_terms) = self.local_replica(id, group).map(|local| local.log_terms.clone()) else {
            return;
        };
        let lost =
            self.checks.record_recovery(group, |index| log_terms.term_at(index), log_terms.compacted_index());
        self.coverage.entries_lost += lost;
        self.record_range_recovery(group, self.quorum_loss.as_ref().map_or(0, |loss| loss.epoch), lost > 0);
        self.history.on_recovery(group);
        self.sessions.on_recovery(group);
        self.reads.on_recovery(group);
        // Switch to new keys, because the earlier operations on the old keys are not part of the new history.
        *self.operation_counts.entry(group).or_default() += super::clients::OPERATIONS_PER_KEY_SET;
        let Some(loss) = &self.quorum_loss else { return };
        let survivors: Vec<ReplicaId> = loss.survivors.iter().map(|member| member.replica).collect();
        // Mark all lost replicas as excluded, even those that their nodes have not created yet.
        for lost in &loss.lost {
            self.checks.fence(group, *lost);
        }
        for node in self.nodes.values() {
            if let Some(replica) = node.disk.replicas().get(&group)
                && !survivors.contains(replica)
            {
                self.checks.fence(group, *replica);
            }
        }
    }

    /// Records that a configuration was applied. A higher epoch means that the group has been recovered.
    pub(crate) fn record_epoch(&mut self, id: NodeId, group: GroupId, (index, epoch): (u64, u64)) {
        if let Some(loss) = &mut self.quorum_loss
            && loss.group == group
            && epoch > loss.epoch
        {
            loss.recovered_at.get_or_insert((id, index));
        }
    }

    pub(super) fn begin_quorum_loss(&mut self, loss: QuorumLoss) {
        self.quorum_loss = Some(loss);
        self.schedule(Duration::from_millis(500), Event::PollRecovery);
    }

    fn end_quorum_loss(&mut self) {
        let Some(loss) = self.quorum_loss.take() else { return };
        for node in loss.down {
            let (incarnation, after) =
                (self.node(node).incarnation, self.random.disruptions.below(RESTART_DELAY_MS_MAX));
            self.schedule(Duration::from_millis(after), Event::Start { node, incarnation });
        }
    }

    /// Returns whether the replica failed with `cause` because it learned that its group was recovered
    /// without it.
    pub(crate) fn is_superseded(&mut self, id: NodeId, group: GroupId, cause: &str) -> bool {
        let replica = self.node(id).disk.replicas().get(&group).copied();
        replica.is_some_and(|replica| self.checks.is_fenced(group, replica))
            && cause.contains("was recovered without this replica")
    }

    /// Returns whether the node's replica was excluded from its group by a recovery.
    pub(crate) fn is_fenced(&mut self, id: NodeId, group: GroupId) -> bool {
        let replica = self.local_replica(id, group).map(|local| local.replica_id);
        replica.is_some_and(|replica| self.checks.is_fenced(group, replica))
    }

    /// Checks that a replica that a recovery has excluded neither leads nor answers linearizable reads.
    pub(crate) fn check_fenced(&mut self, id: NodeId, group: GroupId, role: Role) {
        if role == Role::Leader && self.is_fenced(id, group) {
            let description = format!(
                "node {id}, group {group}: a replica that a recovery excluded leads or answers a read"
            );
            self.checks.violate(Invariant::Fenced, description);
        }
    }

    /// Reports a violation if the committed `request` is the recovery of a healthy group.
    pub(crate) fn check_recovery_was_needed(&mut self, group: GroupId, request: RequestId) {
        if self.needless_recoveries.remove(&request) {
            let description = format!(
                "group {group}: a replica recovered the group on its own, although all other voters are \
                 alive"
            );
            self.checks.violate(Invariant::RecoveryRefused, description);
        }
    }
}
