//! Tracks a controller's requests to the catalog and to Raft, and delivers their results after a delay or a
//! timeout.

use crate::{cluster::Simulation, events::Event, network::delay};
use quorate_catalog::{CatalogCommand, Change};
use quorate_consensus::{Command, Input, ReadMode, Request, RequestId};
use quorate_node::control::{ChangeId, ControlInput};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// The time after which an unanswered request counts as refused.
const PATIENCE: Duration = Duration::from_secs(2);

/// A pending linearizable read of the catalog. A node makes one before it acts on its local copy, which may
/// be stale.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refresh {
    request: RequestId,
    asked: Duration,
}

/// The kind of a controller's request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Question {
    Change(ChangeId),
    Members { group: GroupId, number: u64 },
}

/// A controller's request whose result has not been delivered yet.
#[derive(Debug)]
pub(crate) struct Asked {
    node: NodeId,
    life: u64,
    question: Question,
    is_done: bool,
}

impl Simulation {
    /// Proposes a change to the catalog's leader, if there is one.
    pub(crate) fn change_catalog(&mut self, change: Change) {
        self.propose_to_catalog(change);
    }

    /// Like `change_catalog`, but returns the request ID, or `None` if the catalog has no leader.
    pub(crate) fn propose_to_catalog(&mut self, change: Change) -> Option<RequestId> {
        let leader = self.leader_of(GroupId::CATALOG)?;
        let command = CatalogCommand { actor: "simulation".into(), change, requester: None }.encode();
        let request = self.request(leader);
        self.tell(leader, [Input::command(GroupId::CATALOG, request, Command::new(command))]);
        Some(request)
    }

    /// Starts a linearizable read of the catalog, unless one is already in flight.
    pub(crate) fn refresh(&mut self, id: NodeId) {
        let asked = self.now;
        if self.running(id).is_none_or(|running| running.refresh.is_some()) {
            return;
        }
        let request = self.request(id);
        if let Some(running) = self.running(id) {
            running.refresh = Some(Refresh { request, asked });
        }
        let (group, mode) = (GroupId::CATALOG, ReadMode::Linearizable);
        self.tell(id, [Input::request(group, request, Request::Read(mode))]);
    }

    /// Returns whether `request` is the node's pending read of the catalog.
    pub(crate) fn is_refresh(&mut self, id: NodeId, request: RequestId) -> bool {
        let refresh = self.running(id).and_then(|running| running.refresh);
        refresh.is_some_and(|refresh| refresh.request == request)
    }

    /// Runs the controller after the node's catalog has caught up with the read index.
    pub(crate) fn refreshed(&mut self, id: NodeId) {
        if let Some(running) = self.running(id) {
            running.refresh = None;
        }
        self.run_controller(id, true);
    }

    /// Fails the node's read of the catalog if it has timed out.
    pub(crate) fn end_late_refresh(&mut self, id: NodeId) {
        let now = self.now;
        let refresh = self.running(id).and_then(|running| running.refresh);
        if refresh.is_some_and(|refresh| now >= refresh.asked + PATIENCE) {
            self.refresh_failed(id);
        }
    }

    fn refresh_failed(&mut self, id: NodeId) {
        if let Some(running) = self.running(id) {
            running.refresh = None;
        }
        self.notify_controller(id, ControlInput::RefreshFailed);
    }

    /// Registers a controller's request, and arms its timeout. `request` is `None` if it could not be sent.
    pub(super) fn expect_answer(&mut self, id: NodeId, request: Option<RequestId>, question: Question) {
        let request = request.unwrap_or_else(|| self.request(id));
        let life = self.node(id).life;
        self.asked.insert(request, Asked { node: id, life, question, is_done: false });
        self.push(PATIENCE, Event::Answer { node: id, request });
    }

    /// Records whether a request succeeded. If a controller sent it, schedules the delivery of the result.
    pub(crate) fn question_over(&mut self, request: RequestId, is_done: bool) {
        if let Some(asked) = self.asked.get_mut(&request) {
            asked.is_done = is_done;
            let node = asked.node;
            let after = delay(&mut self.random.network, self.faults.message_delay_us_max);
            self.push(after, Event::Answer { node, request });
        }
    }

    /// Fails the node's read of the catalog, if that is the request that Raft has refused.
    pub(crate) fn refresh_refused(&mut self, id: NodeId, request: RequestId) {
        if self.is_refresh(id, request) {
            self.refresh_failed(id);
        }
    }

    /// Delivers the result of a request to its controller, unless it has already been delivered.
    pub(crate) fn answer_question(&mut self, request: RequestId) {
        let Some(Asked { node, life, question, is_done }) = self.asked.remove(&request) else { return };
        if self.node(node).life != life {
            return;
        }
        let answer = match question {
            Question::Change(change) => ControlInput::ChangeFinished { change, is_applied: is_done },
            Question::Members { group, number } => {
                let refused = (!is_done).then(|| "Raft did not accept the change".to_owned());
                ControlInput::MembersAnswered { group, change_number: number, refusal: refused }
            }
        };
        self.notify_controller(node, answer);
    }
}
