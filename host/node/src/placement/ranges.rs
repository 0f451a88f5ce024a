//! The driver's rules that change the number of replicas or ranges: resize, split by size, split by load, and merge.

use super::{
    backoff::{Direction, backoff_until_ms},
    creation::range_nodes,
    group_stats::GroupStats,
    resizing,
    schedule::PlanClock,
    smoothing::LOAD_WINDOW_MIN,
};
use quorate_catalog::{
    CatalogState, Group, Range, RangeNodes, RangePolicy, Resharding, ReshardingGoal, ShardedGroup,
    limits::DRIVEN_RESHARDINGS_MAX,
};
use quorate_placement::{
    Candidate, ClusterFacts, GroupFacts, NodeHealth, Plan, Problem, Wait, bytes_text, load_text, nodes_text,
};
use quorate_types::{
    GroupId, MemberRole, NodeId, PlacementAction, PlacementDecision, PlacementRule, RangeReport,
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    mem,
    time::Duration,
};

/// Adjacent ranges are merged below `1 / MERGE_DIVISOR` of the split thresholds, so that a merge does not
/// cause a split.
const MERGE_DIVISOR: u64 = 4;
/// When a range with ascending keys is split, it keeps the threshold size minus `1 / HEADROOM_DIVISOR` of it,
/// as headroom for its values to grow.
const HEADROOM_DIVISOR: u64 = 10;
/// The shortest wait for a merge. A range's load is unknown at first after its bounds have changed.
const MERGE_DELAY_MIN: Duration = LOAD_WINDOW_MIN.saturating_add(Duration::from_secs(2));
const CROWDED_KEYS: &str = "the merged range could run out of idempotency keys; wait for them to expire, or raise \
    `idempotency_keys_max` and `idempotency_bytes_max`";
const NO_RESHARDING_EXPORT: &str = "its plugin does not export `resharding`";

/// The time since which a rule's condition has held, keyed by rule, range and the range's generation.
pub(super) type Streaks = BTreeMap<(PlacementRule, GroupId, u64), Duration>;

/// The resizings, splits and merges that are due, and the obstacles to others.
#[derive(Clone, Debug, Default)]
pub(super) struct RangePlan {
    pub(super) decisions: Vec<PlacementDecision>,
    pub(super) problems: Vec<(GroupId, Problem)>,
}

/// A range whose leader has measured it with its current bounds.
#[derive(Clone, Copy)]
struct MeasuredRange<'a> {
    entry: &'a Range,
    facts: &'a GroupFacts,
    report: &'a RangeReport,
    /// These are `false` during a backoff.
    may_split: bool,
    may_merge: bool,
}

impl MeasuredRange<'_> {
    /// An upper bound for the idempotency keys, which move with the plugin's state but are not part of its size.
    fn table_bytes(&self) -> u64 {
        self.facts.bytes.saturating_sub(self.report.bytes)
    }

    fn load(&self) -> u64 {
        self.facts.command_load.saturating_add(self.facts.query_load)
    }
}

/// Plans resizings, splits and merges around `moves`, which take precedence. `facts.groups` must be sorted by ID.
pub(super) fn plan_ranges(
    (catalog, facts, moves): (&CatalogState, &ClusterFacts, &Plan),
    stats: &GroupStats,
    streaks: &mut Streaks,
    clock: &mut PlanClock,
) -> RangePlan {
    let claimed = moves.decisions.iter().map(|decision| decision.group).collect();
    let previous_streaks = mem::take(streaks);
    let mut planner = Planner {
        catalog,
        facts,
        moves,
        previous_streaks,
        streaks,
        clock,
        claimed,
        plan: RangePlan::default(),
    };
    planner.resize();
    let eligible = catalog
        .sharded_groups()
        .filter(|sharded| !sharded.policy.is_fixed && sharded.record.phase.is_active());
    let groups: Vec<_> = eligible
        .map(|sharded| (sharded.effective_policy(), planner.measured_ranges(sharded, stats)))
        .collect();
    let all =
        groups.iter().flat_map(|(policy, ranges)| ranges.iter().flatten().map(move |range| (policy, range)));
    let mut all: Vec<_> = all.collect();
    // The writers of a range that is far above its threshold are throttled, so that range is split first.
    all.sort_by_key(|(policy, range)| Reverse(range.report.bytes / policy.split_bytes.max(1)));
    for (policy, range) in all {
        if let Err(obstacle) = planner.split(policy, range) {
            planner.plan.problems.push((range.entry.group, Problem::CannotSplit { reason: obstacle }));
        }
    }
    for (policy, ranges) in &groups {
        for pair in ranges.windows(2) {
            if let [Some(lower), Some(upper)] = pair
                && let Err(obstacle) = planner.merge(policy, lower, upper)
            {
                planner.plan.problems.push((lower.entry.group, Problem::CannotMerge { reason: obstacle }));
            }
        }
    }
    planner.plan
}

/// Whether the keys of `source` keep their number of copies in `target`, and their nodes if they are pinned.
fn keeps_placement(source: &GroupFacts, target: &GroupFacts) -> bool {
    let data_voters = |group: &GroupFacts| -> BTreeSet<NodeId> {
        group
            .members
            .iter()
            .filter(|member| member.role == MemberRole::Voter)
            .map(|member| member.node)
            .collect()
    };
    let (from, to) = (data_voters(source), data_voters(target));
    if source.placement.is_pinned { from == to } else { from.len() <= to.len() }
}

struct Planner<'a> {
    catalog: &'a CatalogState,
    facts: &'a ClusterFacts,
    moves: &'a Plan,
    previous_streaks: Streaks,
    streaks: &'a mut Streaks,
    clock: &'a mut PlanClock,
    /// The groups and ranges that an earlier decision of this plan already involves.
    claimed: BTreeSet<GroupId>,
    plan: RangePlan,
}

impl<'a> Planner<'a> {
    /// Decides the next step for each group that has too few or too many replicas.
    fn resize(&mut self) {
        let (catalog, fill_percent) = (self.catalog, self.facts.settings.disk_fill_percent);
        let mut slots = catalog.free_resizing_slots();
        for facts in self.facts.groups.iter().filter(|facts| facts.placement.replicas.is_some()) {
            let is_due = |group: &&Group| group.compare_replicas().is_ne() && group.phase.is_active();
            let Some(group) = catalog.group(facts.id).filter(is_due) else { continue };
            let wanted = facts.placement.replicas.unwrap_or_default();
            let step = if facts.leader.is_none() || facts.change.is_some() || self.claimed.contains(&facts.id)
            {
                Err("it has no leader, or its members are changing".to_owned())
            } else {
                resizing::next_step(&self.candidates(), group, facts, fill_percent)
            };
            let obstacle = match step {
                Ok(PlacementAction::AddReplica { to }) if !self.has_disk_space(to, facts.bytes) => {
                    format!("the disk of node {to} would be over {fill_percent}% full")
                }
                Ok(PlacementAction::AddReplica { to }) if self.is_at_move_limit(to) => {
                    format!("it waits for other replicas to arrive on node {to}")
                }
                Ok(_) if slots == 0 => "it waits for the changes of other groups to end".to_owned(),
                Ok(action) => {
                    slots -= 1;
                    let reason = format!("the group should have {wanted} replicas");
                    self.decide(facts, action, PlacementRule::ReplicaCount, reason);
                    continue;
                }
                Err(obstacle) => obstacle,
            };
            self.plan.problems.push((facts.id, Problem::ReplicaCount { wanted, reason: obstacle }));
        }
    }

    /// Returns whether the replicas that are moving to a node, or planned for it, have reached the per-node
    /// limit on moves.
    fn is_at_move_limit(&self, node: NodeId) -> bool {
        let joins = |group: &&Group| {
            group.replica_on(node).is_some() && group.members.iter().all(|member| member.node != node)
        };
        let planned = self.moves.decisions.iter().chain(&self.plan.decisions).filter(|decision| {
            matches!(decision.action, PlacementAction::Move { to, .. } | PlacementAction::AddReplica { to } if to == node)
        });
        self.catalog.changing_groups().filter(joins).count() + planned.count()
            >= self.facts.settings.moves_per_node_max as usize
    }

    /// Returns the sharded group's ranges in order, with `None` for each range that the rules must not
    /// change.
    fn measured_ranges(
        &mut self,
        sharded: &'a ShardedGroup,
        stats: &'a GroupStats,
    ) -> Vec<Option<MeasuredRange<'a>>> {
        let groups = &self.facts.groups;
        let measured = sharded.ranges.iter().map(|entry| {
            let [may_split, may_merge] = [Direction::Split, Direction::Merge].map(|direction| {
                !self.clock.is_before_wall(backoff_until_ms(&sharded.finished, entry.group, direction))
            });
            let facts = &groups[groups.binary_search_by_key(&entry.group, |group| group.id).ok()?];
            let report = stats.group(entry.group)?.latest.range.as_deref()?;
            let is_current = report.bounds == entry.bounds && sharded.resharding_of(entry.group).is_none();
            is_current.then_some(MeasuredRange { entry, facts, report, may_split, may_merge })
        });
        measured.collect()
    }

    /// Records that a rule's condition holds, and returns whether it has held for `delay`.
    fn has_held_for(&mut self, rule: PlacementRule, range: &MeasuredRange<'_>, delay: Duration) -> bool {
        let key = (rule, range.entry.group, range.entry.generation);
        let since = self.previous_streaks.get(&key).copied().unwrap_or(self.clock.now);
        self.streaks.insert(key, since);
        !self.clock.is_before(since + delay)
    }

    fn is_free(&self, range: &MeasuredRange<'_>) -> bool {
        let is_steady = range.facts.leader.is_some() && range.facts.change.is_none();
        is_steady && !self.claimed.contains(&range.entry.group)
    }

    /// Checks that another split or merge may start. A resharding without a quorum moves no data, so it
    /// blocks only its own group. This is checked last, so that the wait does not hide a lasting obstacle.
    fn check_slot(&self, range: &MeasuredRange<'_>) -> Result<(), String> {
        let is_moving = |resharding: &&Resharding| {
            self.has_quorum(resharding.source) && self.has_quorum(resharding.target)
        };
        let moving = self.catalog.driven_reshardings().filter(is_moving).count();
        let sharded = self.catalog.group(range.entry.group).and_then(|group| self.catalog.sharded_of(group));
        let free = sharded.map_or(0, |sharded| self.catalog.free_resharding_slots(sharded));
        let planned =
            self.plan.decisions.iter().filter(|decision| decision.rule != PlacementRule::ReplicaCount);
        if planned.count() < free.min(DRIVEN_RESHARDINGS_MAX.saturating_sub(moving)) {
            return Ok(());
        }
        Err(format!("it waits for one of the {DRIVEN_RESHARDINGS_MAX} splits and merges in flight to end"))
    }

    fn has_quorum(&self, range: GroupId) -> bool {
        let is_live =
            |node| self.facts.nodes.iter().any(|facts| facts.id == node && facts.health == NodeHealth::Live);
        let members = self.catalog.group(range).into_iter().flat_map(|group| &group.members);
        let voters = members.filter(|member| member.role.is_voting());
        voters.clone().filter(|member| is_live(member.node)).count() * 2 > voters.count()
    }

    /// Decides a split if one is due. The error describes what prevents it.
    fn split(&mut self, policy: &RangePolicy, range: &MeasuredRange<'_>) -> Result<(), String> {
        let (size, load) = (range.report.bytes, range.load());
        let delay = Duration::from_millis(policy.split_after_ms);
        let (rule, at, reason) = if size > policy.split_bytes {
            let reason = format!(
                "the range holds {}, above the threshold of {}",
                bytes_text(size),
                bytes_text(policy.split_bytes)
            );
            (PlacementRule::SplitSize, None, reason)
        } else if load > policy.split_load && self.has_held_for(PlacementRule::SplitLoad, range, delay) {
            if range.report.is_ascending {
                return Err(
                    "its keys ascend, so the load would move to the new range; use a hashed group".to_owned()
                );
            }
            let median = range
                .report
                .median
                .clone()
                .ok_or("most of its requests are for one key, or there are too few to choose a border")?;
            let reason = format!(
                "the range uses {}, above the threshold of {}",
                load_text(load),
                load_text(policy.split_load)
            );
            (PlacementRule::SplitLoad, Some(median), reason)
        } else {
            return Ok(());
        };
        if !range.report.can_reshard {
            return Err(NO_RESHARDING_EXPORT.to_owned());
        }
        if !range.may_split {
            return Err("it waits after a failure or a stop; `quorate group split` does not wait".to_owned());
        }
        let Some(source) = self.catalog.group(range.entry.group).filter(|_| self.is_free(range)) else {
            return Ok(());
        };
        // With ascending keys, the lower part never grows again, so it can stay nearly full.
        let excess = size.saturating_sub(policy.split_bytes) + policy.split_bytes / HEADROOM_DIVISOR;
        let bytes = if range.report.is_ascending { excess.min(size / 2) } else { size / 2 };
        self.catalog
            .check_resharding(source, &at.clone().map_or(ReshardingGoal::Bytes(bytes), ReshardingGoal::At))
            .map_err(|error| error.to_string())?;
        let fill_percent = self.facts.settings.disk_fill_percent;
        let nodes = range_nodes(&self.candidates(), source, bytes, fill_percent);
        let RangeNodes { voters, witnesses } = nodes?;
        let moved_bytes = bytes.saturating_add(range.table_bytes() / 2);
        if let Some(node) = voters.iter().find(|node| !self.has_disk_space(**node, moved_bytes)) {
            return Err(format!(
                "the new range needs node {node}, whose disk would be over {fill_percent}% full"
            ));
        }
        self.check_slot(range)?;
        let generation = range.entry.generation;
        self.decide(
            range.facts,
            PlacementAction::Split { generation, at, bytes, voters, witnesses },
            rule,
            reason,
        );
        Ok(())
    }

    /// Decides a merge if one is due. The error describes what prevents it.
    fn merge(
        &mut self,
        policy: &RangePolicy,
        lower: &MeasuredRange<'_>,
        upper: &MeasuredRange<'_>,
    ) -> Result<(), String> {
        let (bytes, load) = (
            lower.report.bytes.saturating_add(upper.report.bytes),
            lower.load().saturating_add(upper.load()),
        );
        let crowded_until_ms = lower.report.keys_crowded_until_ms.max(upper.report.keys_crowded_until_ms);
        let is_small = bytes < policy.split_bytes / MERGE_DIVISOR && load < policy.split_load / MERGE_DIVISOR;
        if upper.entry.is_manual || !is_small {
            return Ok(());
        }
        let is_crowded = self.clock.is_before_wall(crowded_until_ms);
        let delay = Duration::from_millis(policy.merge_after_ms).max(MERGE_DELAY_MIN);
        // The delay begins only when the idempotency keys have room.
        if !is_crowded && !self.has_held_for(PlacementRule::Merge, upper, delay) {
            return Ok(());
        }
        if !lower.report.can_reshard {
            return Err(NO_RESHARDING_EXPORT.to_owned());
        }
        if !lower.may_merge || !upper.may_merge {
            return Err("it waits after a failure or a stop; `quorate group merge` does not wait".to_owned());
        }
        let are_free = self.is_free(lower) && self.is_free(upper);
        let Some(source) = self.catalog.group(lower.entry.group).filter(|_| are_free) else {
            return self.check_settled();
        };
        if !keeps_placement(lower.facts, upper.facts) {
            return Err("its keys would lose replicas, or leave their pinned nodes".to_owned());
        }
        self.catalog.check_resharding(source, &ReshardingGoal::Merge).map_err(|error| error.to_string())?;
        if is_crowded {
            return Err(CROWDED_KEYS.to_owned());
        }
        // A silent node would also fail the check of disk space, with a misleading cause.
        self.check_settled()?;
        let moved_bytes = lower.report.bytes.saturating_add(lower.table_bytes());
        let mut nodes = upper.facts.members.iter().map(|member| member.node);
        if let Some(node) = nodes.find(|node| !self.has_disk_space(*node, moved_bytes)) {
            let fill_percent = self.facts.settings.disk_fill_percent;
            return Err(format!("node {node} is dead, or its disk would be over {fill_percent}% full"));
        }
        self.check_slot(lower)?;
        let reason = format!(
            "the range and its upper neighbor hold only {} and use only {}",
            bytes_text(bytes),
            load_text(load)
        );
        let action = PlacementAction::Merge { generation: lower.entry.generation, target: upper.entry.group };
        self.claimed.insert(upper.entry.group);
        self.decide(lower.facts, action, PlacementRule::Merge, reason);
        Ok(())
    }

    /// Checks that no node is silent or has just started.
    fn check_settled(&self) -> Result<(), String> {
        self.moves.waits.iter().try_for_each(|wait| match wait {
            Wait::SilentNodes(nodes) => {
                Err(format!("it waits for {} to respond or be declared dead", nodes_text(nodes)))
            }
            Wait::UnsettledNodes(nodes) => Err(format!(
                "it waits for {} to settle after starting; `quorate placement set --settle` sets the time",
                nodes_text(nodes)
            )),
            _ => Ok(()),
        })
    }

    fn decide(&mut self, facts: &GroupFacts, action: PlacementAction, rule: PlacementRule, reason: String) {
        let (group, membership_changes) = (facts.id, facts.changes);
        self.claimed.insert(group);
        self.plan.decisions.push(PlacementDecision { group, membership_changes, action, rule, reason });
    }

    fn has_disk_space(&self, node: NodeId, bytes: u64) -> bool {
        let live = self.facts.nodes.iter().find(|facts| facts.id == node && facts.health == NodeHealth::Live);
        live.is_some_and(|node| {
            node.disk.is_none_or(|disk| disk.headroom(self.facts.settings.disk_fill_percent) >= Some(bytes))
        })
    }

    /// Returns all nodes as candidates, counting the new replicas of this plan.
    fn candidates(&self) -> Vec<Candidate> {
        let planned = self.plan.decisions.iter().filter_map(|decision| match &decision.action {
            PlacementAction::Split { voters, .. } => Some(&voters[..]),
            PlacementAction::AddReplica { to } => Some(std::slice::from_ref(to)),
            _ => None,
        });
        let count = |number| usize::try_from(number).unwrap_or_default();
        let candidates = self.facts.nodes.iter().zip(&self.moves.nodes).map(|(node, held)| Candidate {
            node: node.clone(),
            replicas: count(held.replicas)
                + planned.clone().filter(|voters| voters.contains(&node.id)).count(),
            first_choices: count(held.leaders)
                + planned.clone().filter(|voters| voters.first() == Some(&node.id)).count(),
        });
        candidates.collect()
    }
}
