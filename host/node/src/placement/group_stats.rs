//! Tracks the leader, size and load of every group, merged from the nodes' reports.

use super::{
    liveness::Liveness,
    schedule::{PlanClock, Staleness},
    smoothing::LOAD_WINDOW_MIN,
};
use quorate_catalog::CatalogState;
use quorate_consensus::RaftState;
use quorate_types::{GroupId, GroupReport, NodeId, NodeReport};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A group keeps its former leader's loads for this long, unless the new leader has measured them sooner.
pub(super) const LOAD_INHERITANCE_PERIOD: Duration = LOAD_WINDOW_MIN.saturating_mul(2);

#[derive(Debug, Default)]
pub(super) struct GroupStats {
    groups: BTreeMap<GroupId, ReportedGroup>,
    /// The nodes that have reported before.
    reporters: BTreeSet<NodeId>,
}

/// The reported leaders, size and load of one group.
#[derive(Debug)]
pub(super) struct ReportedGroup {
    /// The term and node of each leadership claim. There can be several, because a deposed leader may not
    /// know it yet.
    claims: Vec<(u64, NodeId)>,
    /// The report of the latest leader, which is kept while the group has none.
    pub(super) latest: GroupReport,
    /// When the driver last saw a new term.
    pub(super) elected_at: Option<Duration>,
    /// The command load and the query load before the last election.
    inherited_loads: (u64, u64),
    /// Until this time, a load of zero may only mean that no leader has had time to measure it since the
    /// driver started.
    unmeasured_until: Duration,
}

impl ReportedGroup {
    /// Returns the term and node of the newest leader that is on a live node.
    pub(super) fn leader(&self, liveness: &Liveness) -> Option<(u64, NodeId)> {
        self.claims.iter().copied().filter(|(_, node)| liveness.is_live(*node)).max()
    }

    /// Returns the command load and the query load. A new leader briefly inherits its predecessor's loads, so
    /// that a transfer does not make a busy group look idle.
    pub(super) fn loads(&self, clock: &mut PlanClock) -> (u64, u64) {
        let loads = (self.latest.command_load, self.latest.query_load);
        let inherits = loads == (0, 0)
            && self.inherited_loads != (0, 0)
            && self.elected_at.is_some_and(|at| clock.is_before(at + LOAD_INHERITANCE_PERIOD));
        if inherits { self.inherited_loads } else { loads }
    }

    fn resign(&mut self, node: NodeId) {
        self.claims.retain(|(_, claimant)| *claimant != node);
    }

    fn claim(&mut self, now: Duration, node: NodeId, report: &GroupReport, liveness: &Liveness) -> Staleness {
        let claim = (report.term, node);
        // A range's size is measured only when the result may lead to a split or a merge.
        let size = |report: &GroupReport| report.range.as_ref().map(|range| range.bytes);
        let is_same = self.claims.contains(&claim)
            && self.latest.priorities == report.priorities
            && size(&self.latest) == size(report);
        self.resign(node);
        self.claims.push(claim);
        if self.leader(liveness).is_none_or(|leader| leader <= claim) {
            if report.term != self.latest.term {
                self.inherited_loads = self.loads(&mut PlanClock::new(now, 0));
                self.elected_at = Some(now);
                if now < self.unmeasured_until {
                    self.unmeasured_until = now + LOAD_INHERITANCE_PERIOD;
                }
            }
            self.latest.clone_from(report);
        }
        if is_same { Staleness::Drifted } else { Staleness::Changed }
    }
}

impl GroupStats {
    pub(super) fn group(&self, group: GroupId) -> Option<&ReportedGroup> {
        self.groups.get(&group)
    }

    /// See [`ReportedGroup::leader`].
    pub(super) fn leader(&self, group: GroupId, liveness: &Liveness) -> Option<(u64, NodeId)> {
        self.group(group)?.leader(liveness)
    }

    pub(super) fn bytes(&self, group: GroupId) -> u64 {
        self.group(group).map_or(0, |group| group.latest.bytes)
    }

    /// Whether the group's size and loads are known.
    pub(super) fn is_measured(&self, group: GroupId, clock: &mut PlanClock) -> bool {
        self.group(group)
            .is_some_and(|group| group.loads(clock) != (0, 0) || !clock.is_before(group.unmeasured_until))
    }

    pub(super) fn merge(
        &mut self,
        now: Duration,
        node: NodeId,
        report: &NodeReport,
        liveness: &Liveness,
    ) -> Staleness {
        let is_first = self.reporters.insert(node);
        if report.is_reset && !is_first {
            self.groups.values_mut().for_each(|group| group.resign(node));
        }
        for group in &report.resigned_groups {
            if let Some(group) = self.groups.get_mut(group) {
                group.resign(node);
            }
        }
        let mut staleness = Staleness::Changed.when(report.is_reset || !report.resigned_groups.is_empty());
        for led in report.led_groups.iter().filter(|led| !led.group.is_catalog()) {
            let group = self.groups.entry(led.group).or_insert_with(|| ReportedGroup {
                claims: Vec::new(),
                latest: led.clone(),
                elected_at: None,
                inherited_loads: (0, 0),
                // A group's first leader has seen all of its load.
                unmeasured_until: if led.term > RaftState::BOOTSTRAP.term + 1 {
                    now + LOAD_INHERITANCE_PERIOD
                } else {
                    now
                },
            });
            staleness = staleness.max(group.claim(now, node, led, liveness));
        }
        staleness
    }

    /// Drops the groups and nodes that no longer exist.
    pub(super) fn prune(&mut self, catalog: &CatalogState) {
        self.groups.retain(|group, _| !catalog.was_deleted(*group));
        self.reporters.retain(|node| catalog.node(*node).is_some());
    }
}
