//! Records the operations of clients and their results, for the linearizability check.

mod linearizable;

pub use linearizable::{Action, Linearizability, Operation, check};

use crate::checks::{Checks, Invariant};
use bytes::Bytes;
use quorate_consensus::RequestId;
use quorate_types::{GroupId, NodeId};
use std::collections::BTreeMap;

/// A client request that has not been answered yet.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) key: u64,
    /// The index of the operation in its key's history. `None` for a bounded-staleness read, which is not
    /// part of any history.
    place: Option<usize>,
    pub(crate) is_read: bool,
    pub(crate) command: Bytes,
    /// The highest index that completed operations had observed when the request was sent.
    pub(crate) floor: u64,
    /// Whether the group has been recovered since the request was sent, so that its result belongs to a
    /// different history.
    late: bool,
}

impl Asked {
    /// Returns whether this is a bounded-staleness read.
    pub(crate) fn is_stale(&self) -> bool {
        self.place.is_none()
    }
}

/// Identifies an operation in the history of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperationId {
    group: GroupId,
    key: u64,
    place: usize,
}

/// The operations of all clients, by group and key.
#[derive(Debug, Default)]
pub(crate) struct History {
    moment: u64,
    operations: BTreeMap<(GroupId, u64), Vec<Option<Operation>>>,
    asked: BTreeMap<RequestId, Asked>,
    /// The number of completed operations of each group, since the healing phase began.
    done: BTreeMap<GroupId, usize>,
}

impl History {
    /// Resets the counts of completed operations when the faults end.
    pub(crate) fn begin_healing(&mut self) {
        self.done.clear();
    }

    /// Returns the number of the group's operations that have completed since the faults ended.
    pub(crate) fn done_since_healing(&self, group: GroupId) -> usize {
        self.done.get(&group).copied().unwrap_or(0)
    }

    /// Records the invocation of an operation at `node`. Without an `amount`, the operation is a read.
    pub(crate) fn ask(
        &mut self,
        request: RequestId,
        (group, key): (GroupId, u64),
        node: NodeId,
        amount: Option<i64>,
        command: Bytes,
        floor: u64,
    ) {
        self.moment += 1;
        let action = amount.map_or(Action::Read, Action::Add);
        let operations = self.operations.entry((group, key)).or_default();
        operations.push(Some(Operation { action, invoked: self.moment, returned: None, value: None }));
        let (place, is_read) = (Some(operations.len() - 1), amount.is_none());
        self.asked.insert(request, Asked { group, node, key, place, is_read, command, floor, late: false });
    }

    /// Records a bounded-staleness read, which must include all entries up to `floor_index`.
    pub(crate) fn ask_stale(
        &mut self,
        request: RequestId,
        (group, key): (GroupId, u64),
        node: NodeId,
        floor: u64,
    ) {
        let command = Bytes::new();
        let asked = Asked { group, node, key, place: None, is_read: true, command, floor, late: false };
        self.asked.insert(request, asked);
    }

    /// Records the invocation of an addition that its client retries until it gets a reply.
    pub(crate) fn begin(&mut self, (group, key): (GroupId, u64), amount: i64) -> OperationId {
        self.moment += 1;
        let action = Action::Add(amount);
        let operations = self.operations.entry((group, key)).or_default();
        operations.push(Some(Operation { action, invoked: self.moment, returned: None, value: None }));
        OperationId { group, key, place: operations.len() - 1 }
    }

    /// Records the reply to an addition that was started with `invoke_retried`.
    pub(crate) fn resolve(&mut self, OperationId { group, key, place }: OperationId, value: i64) {
        *self.done.entry(group).or_default() += 1;
        self.moment += 1;
        let operations = self.operations.get_mut(&(group, key));
        if let Some(Some(operation)) = operations.and_then(|operations| operations.get_mut(place)) {
            (operation.returned, operation.value) = (Some(self.moment), Some(value));
        }
    }

    pub(crate) fn asked(&self, request: RequestId) -> Option<&Asked> {
        self.asked.get(&request)
    }

    /// Returns a command with a request ID of at most `up_to` that is still unanswered, if there is one.
    pub(crate) fn forgotten(&self, up_to: RequestId) -> Option<RequestId> {
        let waiting = self.asked.range(..=up_to).filter(|(_, asked)| !asked.is_read);
        waiting.map(|(request, _)| *request).next()
    }

    /// Records that a request succeeded. Without a `value`, the client knows only that it took effect.
    pub(crate) fn done(&mut self, request: RequestId, value: Option<i64>) -> Option<Asked> {
        let asked = self.asked.remove(&request)?;
        *self.done.entry(asked.group).or_default() += 1;
        self.moment += 1;
        if asked.late {
            return Some(asked);
        }
        if let Some(operation) = self.operation(&asked) {
            (operation.0.returned, operation.0.value) = (Some(operation.1), value);
        }
        Some(asked)
    }

    /// Marks the pending requests of a group that is being recovered, because the entries that clients have
    /// observed may be lost.
    pub(crate) fn end_era(&mut self, group: GroupId) {
        for asked in self.asked.values_mut().filter(|asked| asked.group == group) {
            (asked.late, asked.floor) = (true, 0);
        }
    }

    fn operation(&mut self, asked: &Asked) -> Option<(&mut Operation, u64)> {
        let moment = self.moment;
        let operations = self.operations.get_mut(&(asked.group, asked.key))?;
        operations.get_mut(asked.place?)?.as_mut().map(|operation| (operation, moment))
    }

    /// Records that a request definitely had no effect.
    pub(crate) fn refused(&mut self, request: RequestId) {
        let Some(asked) = self.asked.remove(&request).filter(|asked| !asked.late || asked.is_read) else {
            return;
        };
        if let (Some(operations), Some(place)) =
            (self.operations.get_mut(&(asked.group, asked.key)), asked.place)
        {
            operations[place] = None;
        }
    }

    /// Records that the outcome of a request is unknown. It may have taken effect, or may still do so.
    pub(crate) fn lost(&mut self, request: RequestId) {
        if self.asked.get(&request).is_some_and(|asked| asked.is_read) {
            return self.refused(request);
        }
        self.asked.remove(&request);
    }

    /// Marks all pending requests at a crashed node as having an unknown outcome.
    pub(crate) fn crashed(&mut self, node: NodeId) {
        let lost: Vec<RequestId> =
            self.asked.iter().filter(|(_, asked)| asked.node == node).map(|(request, _)| *request).collect();
        for request in lost {
            self.lost(request);
        }
    }

    /// Checks the history of every key for linearizability. Returns the number of histories checked, and how
    /// many of them were too complex to decide.
    pub(crate) fn check(&self, checks: &mut Checks) -> (u64, u64) {
        let (mut checked, mut undecided) = (0, 0);
        for ((group, key), operations) in &self.operations {
            let operations: Vec<Operation> = operations.iter().flatten().cloned().collect();
            checked += 1;
            match check(&operations) {
                Linearizability::Linearizable => {}
                Linearizability::Undecided => undecided += 1,
                Linearizability::Impossible => {
                    let what = format!("group {group}, key {key}: no order explains {operations:?}");
                    checks.violate(Invariant::Linearizable, what);
                }
            }
        }
        (checked, undecided)
    }
}
