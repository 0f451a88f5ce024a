//! Schedules the driver's surveys of nodes, with at most one in flight per node.

use super::{DriverEffect, DriverPolicy};
use quorate_catalog::CatalogState;
use quorate_types::{LeaderTransfer, NodeId, NodeReport, ReportSequence, Survey};
use std::{collections::BTreeMap, mem, time::Duration};

#[derive(Debug, Default)]
pub(super) struct Surveys {
    nodes: BTreeMap<NodeId, SurveyState>,
}

#[derive(Debug, Default)]
struct SurveyState {
    seen: ReportSequence,
    is_due: bool,
    is_in_flight: bool,
    sent_at: Option<Duration>,
    /// The time as of which the node's state, or its silence, is fully known.
    known_at: Option<Duration>,
    transfers: Vec<LeaderTransfer>,
}

impl Surveys {
    /// Adds the nodes that have registered, and drops those that were removed.
    pub(super) fn sync_with_catalog(&mut self, catalog: &CatalogState) {
        self.nodes.retain(|node, _| catalog.node(*node).is_some());
        for node in catalog.nodes() {
            self.nodes
                .entry(node.id)
                .or_insert_with(|| SurveyState { is_due: true, ..SurveyState::default() });
        }
    }

    pub(super) fn request_all(&mut self, now: Duration) {
        for node in self.nodes.values_mut() {
            node.is_due |= node.sent_at < Some(now);
        }
    }

    /// Sends a leader transfer to the group's leader with a survey, without waiting for the next round.
    pub(super) fn dispatch(&mut self, leader: NodeId, transfer: LeaderTransfer) {
        if let Some(node) = self.nodes.get_mut(&leader) {
            node.transfers.push(transfer);
            node.is_due = true;
        }
    }

    /// Sends the surveys that are due. Returns when the first of the postponed ones may be sent.
    pub(super) fn send(
        &mut self,
        now: Duration,
        policy: &DriverPolicy,
        full_nodes: &[NodeId],
        effects: &mut Vec<DriverEffect>,
    ) -> Option<Duration> {
        let mut next = None;
        for (id, node) in self.nodes.iter_mut().filter(|(_, node)| node.is_due && !node.is_in_flight) {
            let allowed_at = node.sent_at.map_or(now, |sent_at| sent_at + policy.plan_interval_min);
            if now < allowed_at {
                next = Some(allowed_at.min(next.unwrap_or(allowed_at)));
                continue;
            }
            (node.is_due, node.is_in_flight, node.sent_at) = (false, true, Some(now));
            let transfers = mem::take(&mut node.transfers);
            let survey = Survey { seen: node.seen, transfers, full_nodes: full_nodes.to_vec() };
            effects.push(DriverEffect::Survey { node: *id, survey });
        }
        next
    }

    /// Ends the survey of a node. Returns `false` if none was in flight.
    pub(super) fn end(&mut self, now: Duration, node: NodeId, report: Option<&NodeReport>) -> bool {
        let Some(node) = self.nodes.get_mut(&node).filter(|node| node.is_in_flight) else { return false };
        node.is_in_flight = false;
        let Some(report) = report else {
            node.known_at = Some(now);
            return true;
        };
        node.seen = report.sequence;
        node.is_due |= report.has_more;
        if !report.has_more {
            node.known_at = node.sent_at;
        } else if report.is_reset {
            node.known_at = None;
        }
        true
    }

    /// Whether every node has reported in full, or failed to, since this time.
    pub(super) fn are_complete(&self, since: Duration) -> bool {
        !self.nodes.is_empty() && self.nodes.values().all(|node| node.known_at >= Some(since))
    }
}
