//! A mock cluster that executes plans, and checks every decision independently of the planner's own measures.

use super::*;
use quorate_types::{Member, PlacementDecision, ReplicaId};

const ROUNDS_MAX: usize = 3000;

#[derive(Clone, Default)]
pub(super) struct Cluster {
    pub(super) facts: ClusterFacts,
    pub(super) moves: u64,
    pub(super) transfers: u64,
}

fn node_index(id: u64) -> usize {
    usize::try_from(id - 1).unwrap()
}

impl Cluster {
    /// Creates one node per character of `zones`. The character is the node's zone, or `-` for no zone.
    pub(super) fn new(zones: &str) -> Self {
        let mut cluster = Self::default();
        cluster.join(zones);
        cluster
    }

    pub(super) fn join(&mut self, zones: &str) {
        for zone in zones.chars() {
            let mut node = NodeFacts::new(NodeId(self.facts.nodes.len() as u64 + 1));
            if zone != '-' {
                node.labels = format!("zone={zone}").parse().unwrap();
            }
            self.facts.nodes.push(node);
        }
    }

    pub(super) fn node(&mut self, id: u64) -> &mut NodeFacts {
        &mut self.facts.nodes[node_index(id)]
    }

    pub(super) fn group(&mut self, id: u64) -> &mut GroupFacts {
        &mut self.facts.groups[node_index(id)]
    }

    /// Adds a group whose first voter is its leader.
    pub(super) fn add(&mut self, voters: &[u64]) -> &mut GroupFacts {
        let members = voters.iter().map(|node| Member {
            replica: ReplicaId(*node),
            node: NodeId(*node),
            role: MemberRole::Voter,
        });
        let id = self.facts.groups.len() as u64 + 1;
        self.facts.groups.push(GroupFacts {
            leader: Some(NodeId(voters[0])),
            ..GroupFacts::new(GroupId(id), members.collect())
        });
        self.group(id)
    }

    pub(super) fn add_many(&mut self, count: usize, voters: &[u64], edit: impl Fn(&mut GroupFacts)) {
        (0..count).for_each(|_| edit(self.add(voters)));
    }

    pub(super) fn candidates(&self) -> Vec<Candidate> {
        let candidate = |(node, stats): (&NodeFacts, NodeStats)| Candidate {
            node: node.clone(),
            replicas: usize::try_from(stats.replicas).unwrap(),
            first_choices: usize::try_from(stats.leaders).unwrap(),
        };
        self.facts.nodes.iter().zip(self.plan().nodes).map(candidate).collect()
    }

    /// Creates groups of three voters with [`place`].
    pub(super) fn create(&mut self, count: usize) {
        let (mut candidates, placement) = (self.candidates(), GroupPlacement::default());
        for _ in 0..count {
            let nodes = place(&candidates, &[], creation::requirements(3, &placement)).unwrap();
            let nodes: Vec<u64> = nodes.iter().map(|node| node.0).collect();
            nodes.iter().for_each(|node| candidates[node_index(*node)].replicas += 1);
            candidates[node_index(nodes[0])].first_choices += 1;
            self.add(&nodes);
        }
    }

    pub(super) fn plan(&self) -> Plan {
        plan(&self.facts, PlanOptions::all(&self.facts.settings))
    }

    /// Returns the moves of the next plan, as (group, source, target).
    pub(super) fn next_moves(&self) -> Vec<(u64, u64, u64)> {
        let moves = self.plan().decisions.into_iter().filter_map(|decision| match decision.action {
            PlacementAction::Move { from, to } => Some((decision.group.0, from.0, to.0)),
            _ => None,
        });
        moves.collect()
    }

    pub(super) fn stats(&self, stat: fn(&NodeStats) -> u64) -> Vec<u64> {
        self.plan().nodes.iter().map(stat).collect()
    }

    /// Counts the pairs of voters that may share a zone. Voters on dead or draining nodes do not count.
    pub(super) fn zone_pairs(&self, members: &[Member]) -> usize {
        let voters = members
            .iter()
            .filter(|member| member.role.is_voting())
            .map(|member| &self.facts.nodes[node_index(member.node.0)]);
        let zones: Vec<_> = voters
            .filter(|node| !node.is_dead() && !node.is_draining())
            .map(|node| node.label("zone"))
            .collect();
        let may_share =
            |one: Option<&str>, other: Option<&str>| one.is_none() || other.is_none() || one == other;
        (0..zones.len())
            .map(|one| zones[..one].iter().filter(|other| may_share(zones[one], **other)).count())
            .sum()
    }

    /// Starts the decisions of one plan, and returns whether there were any.
    pub(super) fn step(&mut self) -> bool {
        let decisions = self.plan().decisions;
        let transfers = self.transfers;
        decisions.iter().for_each(|decision| self.execute(decision));
        let settings = self.facts.settings;
        let changing = self.facts.groups.iter().filter(|group| group.change.is_some());
        let targets: Vec<_> = changing
            .flat_map(|group| group.wanted().iter().filter(|member| !group.members.contains(member)))
            .collect();
        assert!(targets.len() <= settings.moves_max as usize);
        for target in &targets {
            assert!(
                targets.iter().filter(|other| other.node == target.node).count()
                    <= settings.moves_per_node_max as usize
            );
        }
        assert!(self.transfers - transfers <= u64::from(settings.transfers_per_second_max));
        !decisions.is_empty()
    }

    fn execute(&mut self, decision: &PlacementDecision) {
        match decision.action {
            PlacementAction::SetCatalogVoters(ref voters) => self.facts.catalog.voters = voters.clone(),
            PlacementAction::AddReplica { .. }
            | PlacementAction::RemoveReplica { .. }
            | PlacementAction::Split { .. }
            | PlacementAction::Merge { .. } => {
                panic!("this planner only moves")
            }
            PlacementAction::CancelMove => self.group(decision.group.0).change = None,
            PlacementAction::Move { from, to } => self.start_move(decision, from, to),
            PlacementAction::TransferLeader { from, to } => {
                let (source, target) =
                    (&self.facts.nodes[node_index(from.0)], &self.facts.nodes[node_index(to.0)]);
                let group = &mut self.facts.groups[node_index(decision.group.0)];
                assert!(
                    group.leader == Some(from) && group.change.is_none() && !group.outranked.contains(&to)
                );
                assert!(
                    group.members.iter().any(|member| member.node == to && member.role == MemberRole::Voter)
                );
                assert!(target.accepts_replicas() && target.is_warm);
                assert!(
                    group
                        .placement
                        .leader_label
                        .iter()
                        .all(|label| target.has_label(label) || !source.has_label(label))
                );
                group.leader = Some(to);
                self.transfers += 1;
            }
        }
    }

    fn start_move(&mut self, decision: &PlacementDecision, from: NodeId, to: NodeId) {
        let (group, target, rule) = (
            &self.facts.groups[node_index(decision.group.0)],
            &self.facts.nodes[node_index(to.0)],
            decision.rule,
        );
        assert!(group.change.is_none() && group.changes == decision.membership_changes, "{decision:?}");
        assert!(
            target.accepts_replicas() && group.members.iter().all(|member| member.node != to),
            "{decision:?}"
        );
        let mut wanted = group.members.clone();
        let member = wanted.iter_mut().find(|member| member.node == from).unwrap();
        member.node = to;
        assert!(
            member.role.is_witness()
                || group.engine_fingerprint.iter().all(|engine| *engine == target.engine_fingerprint)
        );
        if rule > PlacementRule::Drain {
            assert!(!group.placement.is_pinned && group.phase == GroupPhase::Active, "{decision:?}");
            assert!(self.facts.nodes[node_index(from.0)].accepts_replicas(), "{decision:?}");
        }
        if rule > PlacementRule::Disk && group.placement.spread.is_none() {
            assert!(self.zone_pairs(&wanted) <= self.zone_pairs(&group.members), "{decision:?}");
        }
        let group = self.group(decision.group.0);
        group.changes += 1;
        group.change = Some(ChangeFacts { wanted, leaving: Vec::new(), rule: Some(rule), is_stalled: false });
        self.moves += 1;
    }

    /// Finishes some of the moves in flight, and returns whether there were any.
    pub(super) fn finish(&mut self, mut is_done: impl FnMut() -> bool) -> bool {
        let (mut is_moving, nodes) = (false, &mut self.facts.nodes);
        for group in self.facts.groups.iter_mut().filter(|group| group.change.is_some()) {
            is_moving = true;
            let Some(change) = group.change.take_if(|_| is_done()) else { continue };
            let (old, new) = group.members.iter().zip(&change.wanted).find(|(old, new)| old != new).unwrap();
            let bytes = if old.role.is_witness() { 0 } else { 3 * group.bytes };
            if let Some(disk) = &mut nodes[node_index(old.node.0)].disk {
                disk.used_bytes = disk.used_bytes.saturating_sub(bytes);
            }
            if let Some(disk) = &mut nodes[node_index(new.node.0)].disk {
                disk.used_bytes += bytes;
                assert!(
                    disk.used_bytes * 100
                        <= disk.capacity_bytes * u64::from(self.facts.settings.disk_fill_percent)
                );
            }
            if group.leader == Some(old.node) {
                let voters = change.wanted.iter().filter(|member| {
                    member.role == MemberRole::Voter && nodes[node_index(member.node.0)].is_live()
                });
                group.leader = voters.min_by_key(|member| *member == new).map(|member| member.node);
            }
            group.members = change.wanted;
        }
        is_moving
    }

    /// Replaces lost leaders, and runs the planner until it makes no more decisions. Moves finish out of
    /// order, and there are no cooldowns to aid convergence.
    #[track_caller]
    pub(super) fn settle(&mut self) {
        let is_live = |node: NodeId| self.facts.nodes[node_index(node.0)].is_live();
        for group in self.facts.groups.iter_mut().filter(|group| !group.leader.is_some_and(is_live)) {
            let voters = group.members.iter().filter(|member| member.role == MemberRole::Voter);
            group.leader = voters.map(|member| member.node).find(|node| is_live(*node));
        }
        let mut random = Random(self.moves);
        for _ in 0..ROUNDS_MAX {
            let has_decided = self.step();
            if !self.finish(|| random.percent(70)) && !has_decided {
                return;
            }
        }
        panic!("the planner does not converge: {:#?}", self.plan().decisions);
    }
}
