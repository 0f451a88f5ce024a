//! Answers the driver's surveys on every node.

use super::smoothing::{SmoothedLoad, differs};
use quorate_consensus::Configuration;
use quorate_types::{
    GroupId, GroupReport, NodeId, NodeReport, NodeVitals, REPORT_CHANGES_MAX, RangeReport, ReportSequence,
    Survey,
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// The minimum change of a group's size that is reported.
const SIZE_STEP_BYTES: u64 = 64 << 10;
/// The maximum number of resignations (groups that this node no longer leads) that are retained. Beyond it,
/// the reporter resets, and sends a full report.
const RESIGNATIONS_MAX: usize = 4096;
/// The number of manual transfers that are remembered for a future driver.
const MANUAL_TRANSFERS_MAX: usize = 4096;
/// The list of full disks expires if no survey repeats it within this time.
const FULL_NODES_LIFETIME: Duration = Duration::from_secs(60);

/// The raw measurements of a group that this node leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSample {
    pub group: GroupId,
    pub term: u64,
    /// The size of the replica's state.
    pub bytes: u64,
    /// The cumulative CPU time for commands. It may start again from zero.
    pub command_time: Duration,
    /// The cumulative CPU time for queries. It may also start again from zero.
    pub query_time: Duration,
    /// See [`priorities`].
    pub priorities: Vec<(NodeId, u32)>,
    /// See [`GroupReport::range`].
    pub range: Option<Box<RangeReport>>,
}

/// Returns the election priorities of a group that differ from the default.
#[must_use]
pub fn priorities(configuration: &Configuration) -> Vec<(NodeId, u32)> {
    let all =
        configuration.members.iter().map(|member| (member.node, configuration.priority(member.replica)));
    all.filter(|(_, priority)| *priority != Configuration::DEFAULT_PRIORITY).collect()
}

/// Turns a node's measurements into incremental reports.
///
/// Each change gets a sequence number, and a survey carries the last number that the driver has seen. The
/// reporter keeps nothing per driver, so lost replies and the surveys of a deposed driver do no harm.
#[derive(Debug)]
pub struct Reporter {
    /// The sequence number of the latest change.
    sequence: ReportSequence,
    /// A driver whose last seen sequence number is lower than this needs a full report.
    first_number: u64,
    /// Counts the reports, to detect groups that are missing from the samples.
    round: u64,
    led: BTreeMap<GroupId, LedGroup>,
    /// The groups that this node no longer leads, each with the sequence number of that change.
    resigned: BTreeMap<GroupId, u64>,
    manual_transfers: VecDeque<ManualTransfer>,
    full_nodes: Vec<NodeId>,
    surveyed_at: Duration,
}

#[derive(Debug)]
struct LedGroup {
    number: u64,
    round: u64,
    stats: GroupReport,
    commands: SmoothedLoad,
    queries: SmoothedLoad,
}

#[derive(Debug)]
struct ManualTransfer {
    number: u64,
    group: GroupId,
    at: Duration,
}

enum Delta<'a> {
    Led(&'a GroupReport),
    Resigned(GroupId),
    Manual(&'a ManualTransfer),
}

impl Reporter {
    /// Creates a reporter. `incarnation` must differ for each start of the node.
    #[must_use]
    pub fn new(incarnation: u64) -> Self {
        Self {
            sequence: ReportSequence { incarnation, number: 1 },
            first_number: 1,
            round: 0,
            led: BTreeMap::new(),
            resigned: BTreeMap::new(),
            manual_transfers: VecDeque::new(),
            full_nodes: Vec::new(),
            surveyed_at: Duration::ZERO,
        }
    }

    /// Answers a survey with at most [`REPORT_CHANGES_MAX`] changes. `led` lists every group that the node leads.
    pub fn report(
        &mut self,
        now: Duration,
        survey: &Survey,
        vitals: NodeVitals,
        led: impl IntoIterator<Item = GroupSample>,
    ) -> NodeReport {
        self.full_nodes.clone_from(&survey.full_nodes);
        self.surveyed_at = now;
        self.measure(now, led);

        let is_reset = survey.seen.incarnation != self.sequence.incarnation
            || !(self.first_number..=self.sequence.number).contains(&survey.seen.number);
        let deltas = self.deltas_after(if is_reset { 0 } else { survey.seen.number });
        let first_omitted = deltas.get(REPORT_CHANGES_MAX).map(|(number, _)| *number);
        let number = first_omitted.map_or(self.sequence.number, |number| number - 1);
        let mut report = NodeReport {
            vitals,
            sequence: ReportSequence { number, ..self.sequence },
            is_reset,
            has_more: first_omitted.is_some(),
            led_groups: Vec::new(),
            resigned_groups: Vec::new(),
            manual_transfers: Vec::new(),
        };
        for (_, delta) in deltas.into_iter().take(REPORT_CHANGES_MAX) {
            match delta {
                Delta::Led(stats) => report.led_groups.push(stats.clone()),
                Delta::Resigned(group) => report.resigned_groups.push(group),
                Delta::Manual(ManualTransfer { group, at, .. }) => {
                    report.manual_transfers.push((*group, super::millis(now.saturating_sub(*at))));
                }
            }
        }
        report
    }

    /// Records that an operator chose a group's leader, so that balancing does not undo it during the cooldown.
    /// Call it before the transfer starts.
    pub fn record_manual_transfer(&mut self, now: Duration, group: GroupId) {
        self.manual_transfers.retain(|transfer| transfer.group != group);
        if self.manual_transfers.len() >= MANUAL_TRANSFERS_MAX {
            self.manual_transfers.pop_front();
        }
        self.manual_transfers.push_back(ManualTransfer {
            number: next_number(&mut self.sequence),
            group,
            at: now,
        });
    }

    /// Returns the reported command and query load of a group that this node leads, in microseconds per
    /// second.
    #[must_use]
    pub fn load(&self, group: GroupId) -> Option<u64> {
        self.led.get(&group).map(|led| led.stats.command_load.saturating_add(led.stats.query_load))
    }

    /// Returns the nodes whose disks have reached the fill limit. Empty if no driver has surveyed this node
    /// recently.
    #[must_use]
    pub fn full_nodes(&self, now: Duration) -> &[NodeId] {
        if now < self.surveyed_at + FULL_NODES_LIFETIME { &self.full_nodes } else { &[] }
    }

    fn measure(&mut self, now: Duration, samples: impl IntoIterator<Item = GroupSample>) {
        self.round += 1;
        let mut sampled = 0;
        for sample in samples {
            sampled += 1;
            if let Some(led) = self.led.get_mut(&sample.group) {
                led.round = self.round;
                if led.update(now, sample) {
                    led.number = next_number(&mut self.sequence);
                }
            } else {
                self.resigned.remove(&sample.group);
                self.led.insert(
                    sample.group,
                    LedGroup::new(now, sample, next_number(&mut self.sequence), self.round),
                );
            }
        }
        if sampled != self.led.len() {
            self.led.retain(|group, led| {
                if led.round != self.round {
                    self.resigned.insert(*group, next_number(&mut self.sequence));
                }
                led.round == self.round
            });
        }
        if self.resigned.len() > RESIGNATIONS_MAX {
            self.reset();
        }
    }

    /// Drops the resignations, which forces a full report. Everything else is renumbered, so that a partial
    /// report can be continued.
    fn reset(&mut self) {
        self.resigned.clear();
        self.first_number = next_number(&mut self.sequence);
        let manual = self.manual_transfers.iter_mut().map(|transfer| &mut transfer.number);
        for number in manual.chain(self.led.values_mut().map(|led| &mut led.number)) {
            *number = next_number(&mut self.sequence);
        }
    }

    /// Returns the changes after a sequence number, oldest first.
    fn deltas_after(&self, seen: u64) -> Vec<(u64, Delta<'_>)> {
        if seen == self.sequence.number {
            return Vec::new();
        }
        let led = self.led.values().map(|led| (led.number, Delta::Led(&led.stats)));
        let resigned = self.resigned.iter().map(|(group, number)| (*number, Delta::Resigned(*group)));
        let manual = self.manual_transfers.iter().map(|transfer| (transfer.number, Delta::Manual(transfer)));
        let mut deltas: Vec<_> =
            led.chain(resigned).chain(manual).filter(|(number, _)| *number > seen).collect();
        deltas.sort_unstable_by_key(|(number, _)| *number);
        deltas
    }
}

fn next_number(sequence: &mut ReportSequence) -> u64 {
    sequence.number += 1;
    sequence.number
}

impl LedGroup {
    fn new(now: Duration, sample: GroupSample, number: u64, round: u64) -> Self {
        let GroupSample { group, term, bytes, command_time, query_time, priorities, range } = sample;
        Self {
            number,
            round,
            stats: GroupReport { group, term, bytes, command_load: 0, query_load: 0, priorities, range },
            commands: SmoothedLoad::new(now, command_time),
            queries: SmoothedLoad::new(now, query_time),
        }
    }

    /// Adds a sample, and returns whether the group's statistics changed enough to be reported.
    fn update(&mut self, now: Duration, sample: GroupSample) -> bool {
        let GroupSample { group, term, bytes, command_time, query_time, priorities, range } = sample;
        if range
            .as_ref()
            .is_some_and(|new| self.stats.range.as_ref().is_none_or(|old| old.bounds != new.bounds))
        {
            // The range's bounds have changed, so the earlier load reflects other keys, and the cost of
            // moving them.
            (self.commands, self.queries) =
                (SmoothedLoad::new(now, command_time), SmoothedLoad::new(now, query_time));
        }
        let stats = GroupReport {
            group,
            term,
            bytes: if differs(self.stats.bytes, bytes, SIZE_STEP_BYTES) { bytes } else { self.stats.bytes },
            command_load: self.commands.sample(now, command_time),
            query_load: self.queries.sample(now, query_time),
            priorities,
            range,
        };
        let is_changed = stats != self.stats;
        self.stats = stats;
        is_changed
    }
}
