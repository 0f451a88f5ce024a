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
pub(crate) struct PendingOperation {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) key: u64,
    /// The index of the operation in its key's history. `None` for a bounded-staleness read, which is not
    /// part of any history.
    index: Option<usize>,
    pub(crate) is_read: bool,
    pub(crate) command: Bytes,
    /// The highest log index that completed operations had observed when the request was sent.
    pub(crate) floor_index: u64,
    /// Whether the group has been recovered from a quorum loss since the request was sent, so that its result
    /// belongs to a different history.
    predates_recovery: bool,
}

impl PendingOperation {
    /// Returns whether this is a bounded-staleness read.
    pub(crate) fn allows_stale(&self) -> bool {
        self.index.is_none()
    }
}

/// Identifies an operation in the history of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OperationId {
    group: GroupId,
    key: u64,
    index: usize,
}

/// The operations of all clients, by group and key.
#[derive(Debug, Default)]
pub(crate) struct History {
    logical_time: u64,
    operations: BTreeMap<(GroupId, u64), Vec<Option<Operation>>>,
    pending: BTreeMap<RequestId, PendingOperation>,
    /// The number of operations of each group that have completed since fault injection ended.
    completed: BTreeMap<GroupId, usize>,
}

impl History {
    /// Resets the counts of completed operations when the faults end.
    pub(crate) fn begin_healing(&mut self) {
        self.completed.clear();
    }

    /// Returns the number of the group's operations that have completed since the faults ended.
    pub(crate) fn completed_since_healing(&self, group: GroupId) -> usize {
        self.completed.get(&group).copied().unwrap_or(0)
    }

    /// Records the invocation of an operation at `node`. Without an `amount`, the operation is a read.
    pub(crate) fn invoke(
        &mut self,
        request: RequestId,
        (group, key): (GroupId, u64),
        node: NodeId,
        amount: Option<i64>,
        command: Bytes,
        floor_index: u64,
    ) {
        self.logical_time += 1;
        let action = amount.map_or(Action::Read, Action::Add);
        let operations = self.operations.entry((group, key)).or_default();
        operations.push(Some(Operation { action, invoked: self.logical_time, returned: None, value: None }));
        let (index, is_read) = (Some(operations.len() - 1), amount.is_none());
        self.pending.insert(
            request,
            PendingOperation {
                group,
                node,
                key,
                index,
                is_read,
                command,
                floor_index,
                predates_recovery: false,
            },
        );
    }

    /// Records a bounded-staleness read, which must include all entries up to `floor_index`.
    pub(crate) fn invoke_stale_read(
        &mut self,
        request: RequestId,
        (group, key): (GroupId, u64),
        node: NodeId,
        floor_index: u64,
    ) {
        let command = Bytes::new();
        let pending = PendingOperation {
            group,
            node,
            key,
            index: None,
            is_read: true,
            command,
            floor_index,
            predates_recovery: false,
        };
        self.pending.insert(request, pending);
    }

    /// Records the invocation of an addition that its client retries until it gets a reply.
    pub(crate) fn invoke_retried(&mut self, (group, key): (GroupId, u64), amount: i64) -> OperationId {
        self.logical_time += 1;
        let action = Action::Add(amount);
        let operations = self.operations.entry((group, key)).or_default();
        operations.push(Some(Operation { action, invoked: self.logical_time, returned: None, value: None }));
        OperationId { group, key, index: operations.len() - 1 }
    }

    /// Records the reply to an addition that was started with `invoke_retried`.
    pub(crate) fn complete_retried(&mut self, OperationId { group, key, index }: OperationId, value: i64) {
        *self.completed.entry(group).or_default() += 1;
        self.logical_time += 1;
        let operations = self.operations.get_mut(&(group, key));
        if let Some(Some(operation)) = operations.and_then(|operations| operations.get_mut(index)) {
            (operation.returned, operation.value) = (Some(self.logical_time), Some(value));
        }
    }

    pub(crate) fn pending(&self, request: RequestId) -> Option<&PendingOperation> {
        self.pending.get(&request)
    }

    /// Returns a command with a request ID of at most `up_to` that is still unanswered, if there is one.
    pub(crate) fn unanswered_command(&self, up_to: RequestId) -> Option<RequestId> {
        let waiting = self.pending.range(..=up_to).filter(|(_, pending)| !pending.is_read);
        waiting.map(|(request, _)| *request).next()
    }

    /// Records that a request succeeded. Without a `value`, the client knows only that it took effect.
    pub(crate) fn completed(&mut self, request: RequestId, value: Option<i64>) -> Option<PendingOperation> {
        let pending = self.pending.remove(&request)?;
        *self.completed.entry(pending.group).or_default() += 1;
        self.logical_time += 1;
        if pending.predates_recovery {
            return Some(pending);
        }
        if let Some(operation) = self.operation(&pending) {
            (operation.0.returned, operation.0.value) = (Some(operation.1), value);
        }
        Some(pending)
    }

    /// Marks a group's pending requests as predating its recovery from a quorum loss, which may lose entries
    /// that clients have observed.
    pub(crate) fn on_recovery(&mut self, group: GroupId) {
        for pending in self.pending.values_mut().filter(|pending| pending.group == group) {
            (pending.predates_recovery, pending.floor_index) = (true, 0);
        }
    }

    fn operation(&mut self, pending: &PendingOperation) -> Option<(&mut Operation, u64)> {
        let logical_time = self.logical_time;
        let operations = self.operations.get_mut(&(pending.group, pending.key))?;
        operations.get_mut(pending.index?)?.as_mut().map(|operation| (operation, logical_time))
    }

    /// Records that a request definitely had no effect.
    pub(crate) fn record_refused(&mut self, request: RequestId) {
        let Some(pending) =
            self.pending.remove(&request).filter(|pending| !pending.predates_recovery || pending.is_read)
        else {
            return;
        };
        if let (Some(operations), Some(index)) =
            (self.operations.get_mut(&(pending.group, pending.key)), pending.index)
        {
            operations[index] = None;
        }
    }

    /// Records that the outcome of a request is unknown. It may have taken effect, or may still do so.
    pub(crate) fn record_unknown(&mut self, request: RequestId) {
        if self.pending.get(&request).is_some_and(|pending| pending.is_read) {
            return self.record_refused(request);
        }
        self.pending.remove(&request);
    }

    /// Marks all pending requests at a crashed node as having an unknown outcome.
    pub(crate) fn on_node_crashed(&mut self, node: NodeId) {
        let lost: Vec<RequestId> = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.node == node)
            .map(|(request, _)| *request)
            .collect();
        for request in lost {
            self.record_unknown(request);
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
                Linearizability::NotLinearizable => {
                    let description =
                        format!("group {group}, key {key}: the history is not linearizable: {operations:?}");
                    checks.violate(Invariant::Linearizable, description);
                }
            }
        }
        (checked, undecided)
    }
}
