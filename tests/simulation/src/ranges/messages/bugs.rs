//! Plants bugs in the delivery of messages, by changing slices, batches and responses in transit.

use crate::{Bug, cluster::Simulation};
use bytes::{Buf, Bytes};
use quorate_node::courier::{Batch, Response};
use quorate_replica::{Command, MessageAction, OutcomeKind, SlicePart};
use quorate_types::GroupId;

/// The lead in log time that exposes [`Bug::SliceWithoutLastNumber`].
const TIME_LEAD_MS: u64 = 10_000;
/// The offset of the kind in an encoded row, after the key's length and prefix.
const KIND_OFFSET: usize = 12;
// The stored kinds of rows.
const OUTBOX_STATE: u8 = 10;
const PENDING_MESSAGE: u8 = 11;
const RECEIVED_MESSAGE: u8 = 12;
const FLOOR: u8 = 13;

/// Separates the encoded rows of one kind from all others.
fn partition_rows(mut rows: &[u8], kind: u8) -> (Vec<u8>, Vec<u8>) {
    let (mut selected, mut others) = (Vec::new(), Vec::new());
    while !rows.is_empty() {
        let end_of_part = |start: usize| start + size_of::<u32>() + (&rows[start..]).get_u32_le() as usize;
        let (row, rest) = rows.split_at(end_of_part(end_of_part(0)));
        if row[KIND_OFFSET] == kind { &mut selected } else { &mut others }.extend(row);
        rows = rest;
    }
    (selected, others)
}

pub(super) fn apply_to_response(bug: Option<Bug>, batch: &Batch, mut response: Response) -> Response {
    if bug == Some(Bug::RefuseOnTimeout) && response.receipts.is_empty() {
        response.receipts = vec![OutcomeKind::Refused.into(); batch.commands.len()];
    }
    response
}

impl Simulation {
    /// Changes the host's rows in a slice, which must arrive in one part.
    pub(in crate::ranges) fn apply_bug_to_message_rows(&mut self, bug: Bug, part: &mut SlicePart) {
        let kind = match bug {
            Bug::SliceWithoutFloors => FLOOR,
            Bug::SliceWithoutRecords => RECEIVED_MESSAGE,
            Bug::SliceWithoutOutbox | Bug::AnswerTwice => PENDING_MESSAGE,
            Bug::SliceWithoutLastNumber => {
                // Otherwise the target's log time would raise its numbers far enough. The bug shows only if
                // the source's time is ahead, so half of the ranges get a lead instead, which is harmless.
                let has_lead = part.slice.target.0.is_multiple_of(2);
                part.slice.time_ms = if has_lead { part.slice.time_ms + TIME_LEAD_MS } else { 0 };
                OUTBOX_STATE
            }
            _ => return,
        };
        let (state, rows) =
            part.data.split_at(usize::try_from(part.slice.state_bytes).expect("a small slice"));
        let (selected, others) = partition_rows(rows, kind);
        part.data = Bytes::from(if bug == Bug::AnswerTwice {
            let previous = self.ranges.previous_slices.insert(part.slice.target, selected.into());
            [state, rows, &previous.unwrap_or_default()].concat()
        } else {
            [state, &others].concat()
        });
        part.slice.bytes = part.data.len() as u64;
    }

    pub(super) fn apply_bug_to_batch(&self, sender: GroupId, commands: &mut [Command]) {
        for command in commands {
            let Command::Message(message) = command else { continue };
            match (self.settings.bug, &mut message.action) {
                (Some(Bug::DeliveryWithoutAfter), MessageAction::Deliver(delivery)) => delivery.after = 0,
                (Some(Bug::FloorWithOldBounds), MessageAction::Floor(floor)) => {
                    let mut states = self.checks.points(sender).filter_map(|point| point.range.as_ref());
                    if let Some(first) = states.find(|state| !state.bounds.is_empty()) {
                        floor.end.clone_from(&first.bounds.end);
                    }
                }
                _ => {}
            }
        }
    }
}
