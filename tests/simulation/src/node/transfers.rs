//! Tracks snapshot transfers in flight. As in the real transport, a receiver keeps only its newest transfer.

use crate::{checks::Invariant, cluster::Simulation, events::Event, network::delay, planted::Bug};
use quorate_consensus::{GroupInput, Input, SnapshotTransferId};
use quorate_types::NodeId;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug)]
struct Transfer {
    id: SnapshotTransferId,
    from: NodeId,
    incarnation: u64,
}

/// The transfers in flight, by serial number.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    in_flight: BTreeMap<u64, Transfer>,
    started: u64,
}

impl Transfers {
    /// Returns the sending node, unless the transfer has ended.
    pub(crate) fn sender(&self, transfer: u64) -> Option<NodeId> {
        Some(self.in_flight.get(&transfer)?.from)
    }
}

impl Simulation {
    /// Starts a transfer, and returns its serial number.
    pub(super) fn begin_transfer(&mut self, from: NodeId, id: SnapshotTransferId) -> u64 {
        let mut in_flight = self.transfers.in_flight.iter();
        if let Some((&older, other)) =
            in_flight.find(|(_, other)| (other.id.group, other.id.to) == (id.group, id.to))
        {
            if other.id == id {
                self.checks.violate(
                    Invariant::OneTransfer,
                    format!("node {from} starts {id:?} while it is in flight"),
                );
            }
            self.coverage.transfers_displaced += 1;
            self.end_transfer(older, false);
        }
        let incarnation = self.node(from).incarnation;
        self.transfers.started += 1;
        self.transfers.in_flight.insert(self.transfers.started, Transfer { id, from, incarnation });
        self.transfers.started
    }

    pub(super) fn cancel_transfer(&mut self, id: SnapshotTransferId) {
        let found = self.transfers.in_flight.iter().find(|(_, transfer)| transfer.id == id);
        if let Some((&transfer, _)) = found.filter(|_| self.settings.bug != Some(Bug::StaleTransferReport)) {
            self.coverage.transfers_cancelled += 1;
            self.end_transfer(transfer, false);
        }
    }

    /// Ends a transfer if it is in flight. Its sender gets the report a little later.
    pub(crate) fn end_transfer(&mut self, transfer: u64, delivered: bool) {
        let Some(Transfer { mut id, from, incarnation }) = self.transfers.in_flight.remove(&transfer) else {
            return;
        };
        match self.settings.bug {
            Some(Bug::IgnoreLostSnapshot) if !delivered => return,
            Some(Bug::StaleTransferReport) => {
                id.term = self.local_replica(from, id.group).map_or(id.term, |local| local.term);
            }
            _ => {}
        }
        let after = delay(&mut self.random.network, self.faults.message_delay_us_max);
        let input = Box::new(Input::group(id.group, GroupInput::SnapshotSent { id, delivered }));
        self.schedule(after, Event::RaftInput { node: from, incarnation, input });
    }
}
