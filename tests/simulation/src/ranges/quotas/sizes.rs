//! Follows the real size of each range, and checks full ranges and the driver's decisions against it.

use super::{MERGE_BYTES, SPLIT_BYTES};
use crate::{checks::Invariant, cluster::Simulation, node::FRAMING_BYTES_MAX};
use quorate_catalog::CatalogState;
use quorate_node::applying::AppliedEntry;
use quorate_replica::{
    Command, EntryBody,
    ports::{AppliedPoint, Outcome},
};
use quorate_types::{GroupId, NodeId, PlacementAction, PlacementDecision};

/// The most by which one command may grow a full range.
const SMALL_UPDATE_BYTES_MAX: u64 = 64;

impl Simulation {
    /// Checks an entry when the first replica applies it.
    pub(in crate::ranges) fn check_growth(
        &mut self,
        node: NodeId,
        range: GroupId,
        applied: &AppliedEntry,
        point: &AppliedPoint,
    ) {
        self.check_stored_size(node, range);
        let bytes = self.local_replica(node, range).expect("it has applied the entry").pair_bytes();
        let (quotas, coverage) = (&mut self.ranges.quotas, &mut self.coverage);
        let growth = bytes.saturating_sub(quotas.bytes.insert(range, bytes).unwrap_or(0));
        let bounds = point.range.clone().unwrap_or_default().bounds.to_string();
        let (min, max) = quotas.extremes.entry((range, bounds)).or_insert((bytes, bytes));
        (*min, *max) = (bytes.min(*min), bytes.max(*max));
        let was_full =
            self.checks.point_at(range, point.index - 1).is_some_and(|before| before.full.is_some());
        if point.full.is_some() && !was_full {
            quotas.marks += 1;
            coverage.ranges_marked += u64::from(!self.is_healing);
        }
        if matches!(applied.entry.body, EntryBody::Timers { .. }) {
            quotas.timers_fired += applied.result.commands.len() as u64;
            coverage.timers_stored += u64::from(growth > 0);
        }
        let EntryBody::Commands { commands, .. } = &applied.entry.body else { return };
        coverage.messages_stored += u64::from(growth > 0 && commands.iter().any(Command::is_delivery));
        for (command, call) in commands.iter().zip(&applied.result.commands) {
            coverage.commands_over_quota += u64::from(call.outcome == Outcome::Full);
            if let (Outcome::Reply(_), Some(route), Some(bytes)) =
                (&call.outcome, command.route(), command.bytes())
            {
                quotas.unconfirmed.retain(|key, text| route.key != *key || *bytes != *text);
            }
        }
        if was_full && growth > SMALL_UPDATE_BYTES_MAX * commands.len() as u64 {
            self.checks.violate(
                Invariant::StorageLimited,
                format!("{commands:?} grow the full range {range} by {growth} bytes"),
            );
        }
    }

    /// Checks that the ranges of a proposed split or merge have really had a size that calls for it, within their
    /// current bounds.
    pub(crate) fn check_resharding_decision(&mut self, catalog: &CatalogState, decision: &PlacementDecision) {
        let extremes = |range: GroupId| {
            let entry = catalog.sharded_groups().next()?.ranges.iter().find(|entry| entry.group == range)?;
            self.ranges.quotas.extremes.get(&(range, entry.bounds.to_string())).copied()
        };
        let own = extremes(decision.group);
        let is_justified = match decision.action {
            PlacementAction::Split { .. } => {
                self.coverage.driver_splits += 1;
                own.is_some_and(|(_, max)| max + FRAMING_BYTES_MAX > SPLIT_BYTES)
            }
            PlacementAction::Merge { target, .. } => {
                self.coverage.driver_merges += 1;
                own.zip(extremes(target)).is_some_and(|((lower, _), (upper, _))| lower + upper < MERGE_BYTES)
            }
            _ => true,
        };
        if !is_justified {
            self.checks.violate(
                Invariant::RangesFollowSizes,
                format!("the driver proposes {decision:?} for sizes within {own:?}"),
            );
        }
    }
}
