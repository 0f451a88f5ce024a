//! Checks Raft's safety invariants on every effect of the test cluster.

use crate::{Command, CommittedEntry, EntryBody, LogPoint, RequestId, Role};
use quorate_types::{GroupId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Applied { index: u64 },
    Read { index: u64 },
    Transferred { to: ReplicaId },
    Refused(crate::Refusal),
}

/// The observed history of a cluster, against which each new effect is checked.
#[derive(Default)]
pub(super) struct InvariantChecker {
    leaders: BTreeMap<(GroupId, u64), ReplicaId>,
    /// The term and body of every entry that any replica was given to apply, by group and index.
    pub(super) committed: BTreeMap<GroupId, BTreeMap<u64, (u64, EntryBody)>>,
    /// The pending requests, each with its group's highest known commit index when the request was made.
    pending: BTreeMap<RequestId, u64>,
    pub(super) answers: BTreeMap<RequestId, Answer>,
    pub(super) commands: BTreeMap<RequestId, bytes::Bytes>,
}

impl InvariantChecker {
    pub(super) fn on_role_changed(&mut self, group: GroupId, replica: ReplicaId, role: Role, term: u64) {
        if role == Role::Leader {
            let leader = *self.leaders.entry((group, term)).or_insert(replica);
            assert_eq!(leader, replica, "two leaders of group {group} in term {term}");
        }
    }

    /// Checks and records an entry that is dispatched to a replica whose previous entry was `applied`.
    pub(super) fn on_apply(
        &mut self,
        group: GroupId,
        applied: u64,
        entry: &CommittedEntry,
        requests: &[RequestId],
    ) {
        assert_eq!(entry.index, applied + 1, "group {group}: entries are applied once and in order");
        let log = self.committed.entry(group).or_default();
        let known = log.entry(entry.index).or_insert_with(|| (entry.term, entry.body.clone()));
        assert_eq!(
            *known,
            (entry.term, entry.body.clone()),
            "group {group}: replicas disagree on entry {}",
            entry.index
        );
        if let EntryBody::Commands { commands, .. } = &entry.body
            && !requests.is_empty()
        {
            let expected: Vec<_> = requests.iter().map(|request| Some(&self.commands[request])).collect();
            let commands: Vec<_> = commands.iter().map(Command::bytes).collect();
            assert_eq!(commands, expected, "request IDs match their commands");
        }
        for request in requests {
            self.on_answer(*request, Answer::Applied { index: entry.index });
        }
    }

    pub(super) fn committed_up_to(&self, group: GroupId) -> u64 {
        self.committed.get(&group).and_then(|log| log.keys().next_back().copied()).unwrap_or(0)
    }

    pub(super) fn log_point(&self, group: GroupId, index: u64) -> LogPoint {
        let term = self.committed.get(&group).and_then(|log| log.get(&index)).map_or(1, |(term, _)| *term);
        LogPoint { index, term }
    }

    pub(super) fn on_request(&mut self, group: GroupId, request: RequestId) {
        let floor = self.committed_up_to(group);
        assert_eq!(self.pending.insert(request, floor), None, "{request:?} is submitted only once");
    }

    pub(super) fn on_answer(&mut self, request: RequestId, answer: Answer) {
        let floor = self
            .pending
            .remove(&request)
            .unwrap_or_else(|| panic!("{request:?} is not pending, but got an answer: {answer:?}"));
        if let Answer::Read { index } = answer {
            assert!(
                index >= floor,
                "{request:?} got read index {index}, but index {floor} was already committed"
            );
        }
        self.answers.insert(request, answer);
    }

    /// Stops tracking the requests of a node that has crashed.
    pub(super) fn drop_requests(&mut self, requests: &BTreeSet<RequestId>) {
        self.pending.retain(|request, _| !requests.contains(request));
    }

    pub(super) fn is_pending(&self, request: RequestId) -> bool {
        self.pending.contains_key(&request)
    }

    /// Asserts that the timestamps in each group's log never decrease.
    pub(super) fn check_timestamps(&self) {
        for (group, log) in &self.committed {
            let mut latest = 0;
            for (index, (_, body)) in log {
                let Some(time_ms) = body.time_ms() else { continue };
                assert!(time_ms >= latest, "group {group}: the timestamp decreases at entry {index}");
                latest = time_ms;
            }
        }
    }
}
