//! Plants bugs in ranges. These bugs change a call before it reaches the log, so all replicas agree on the
//! wrong result, and only the checks across ranges can detect them.

use super::{
    PLUGIN_FLAW,
    calls::{Call, Payload, RangeEvent, Reply},
    route,
};
use crate::{Bug, cluster::Simulation};
use quorate_replica::{
    Command, EntryBody, Order, RangeOrder, Routing, SlicePart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::Outcome,
};
use quorate_replica_testing::CounterPlugin;
use quorate_types::{GroupId, RangeRefusal, Route};
use std::{sync::Arc, time::Duration};

impl Simulation {
    /// Applies the planted bug to a call. Returns a reply if the bug answers it without the log.
    pub(super) fn apply_bug_to_call(&mut self, call: &mut Call) -> Option<Reply> {
        let bug = self.settings.bug?;
        let range = self.local_replica(call.node, call.group)?.applied().range.clone()?;
        let owns = |route: &Route| range.bounds.contains_location(&range.partitioning.locate(route));
        let redirect =
            Some(Reply::Outcome(Outcome::Range(RangeRefusal::WrongRange(Box::new(range.redirect())))));
        match (bug, &mut call.payload) {
            (Bug::BoundsBeforeReadIndex, Payload::Query(key, _)) if !owns(&route(key)) => return redirect,
            (Bug::KeyWithoutUser, Payload::Command(command)) => self.share_idempotency_key(command),
            (_, Payload::Command(Command::Apply { bytes, routing, .. })) => {
                match (bug, owns(routing.route()?)) {
                    (Bug::BoundsAtProposalOnly, true) => *routing = Routing::Local,
                    (Bug::BoundsBeforeSession, false) => return redirect,
                    (Bug::RedirectNotStored, false) if !self.ranges.model.has_applied(bytes) => {
                        return redirect;
                    }
                    _ => {}
                }
            }
            (Bug::AdoptWithoutAdvancingTime, Payload::Order(RangeOrder::Adopt(part))) => {
                part.slice.time_ms = 0;
            }
            (Bug::AdoptTwice, Payload::Order(RangeOrder::Adopt(part))) => {
                let state = part.data.slice(..usize::try_from(part.slice.state_bytes).ok()?);
                let previous = self.ranges.previous_slices.insert(call.group, state)?;
                part.slice.bytes += previous.len() as u64;
                part.slice.state_bytes += previous.len() as u64;
                part.data = [previous, part.data.clone()].concat().into();
            }
            (Bug::ReleaseAfterClose, Payload::Order(RangeOrder::Release(release)))
                if release.slice.resharding == range.closed_through =>
            {
                release.slice = range.next_slice(range.closed_through + 1)?;
            }
            (Bug::AdoptUncommitted, Payload::Order(release @ RangeOrder::Release(_))) => {
                let part = self.speculate_release(call.group, release.clone())?;
                self.push_range_event(
                    Duration::ZERO,
                    RangeEvent::Duplicate(part.slice.target, Payload::Order(RangeOrder::Adopt(part))),
                );
            }
            (_, Payload::Order(RangeOrder::Adopt(part))) => self.apply_bug_to_message_rows(bug, part),
            _ => {}
        }
        None
    }

    /// Returns the slice that `release` would cut from the range if it were the next entry.
    fn speculate_release(&self, range: GroupId, release: RangeOrder) -> Option<SlicePart> {
        let (group, disk) = (self.ranges.catalog.group(range)?, MemoryDisk::default());
        let plugin =
            CounterPlugin { state_version: 1, flaw: Some(PLUGIN_FLAW), ..CounterPlugin::new(group.kind) };
        let mut start = disk.start(Arc::new(plugin), group.initial_plugin, group.settings().limits);
        (start.group, start.initial.range) = (group.info(), self.checks.points(range).next()?.range.clone());
        let mut copy = InMemoryReplica::open_on(start, disk).ok()?;
        for (body, point) in self.checks.bodies(range).zip(self.checks.points(range)) {
            let is_needed = matches!(
                body,
                EntryBody::Commands { .. }
                    | EntryBody::Timers { .. }
                    | EntryBody::Order { order: Order::Range(_), .. }
            );
            let entry =
                copy.disk.history.push(point.term, if is_needed { body.clone() } else { EntryBody::Empty });
            copy.apply(&entry).ok()?;
        }
        let entry = copy.disk.history.push(u64::MAX, EntryBody::Order { time_ms: 0, order: release.into() });
        copy.apply(&entry).ok()?;
        copy.replica.applied().outgoing_part(0)
    }
}
