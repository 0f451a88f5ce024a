//! What a controller asks the catalog and raft, and how it hears what came of that: soon, late, or never.

use crate::{cluster::Simulation, events::Event, network::delay};
use quorate_catalog::{CatalogCommand, Change};
use quorate_consensus::{Command, Input, ReadMode, Request, RequestId};
use quorate_node::control::{ChangeId, ControlInput};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// Whoever was not answered by then takes it for refused.
const PATIENCE: Duration = Duration::from_secs(2);

/// What a node asks the leader of the catalog before it acts on what it knows of it: that may be old.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refresh {
    request: RequestId,
    asked: Duration,
}

/// What a controller has asked for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Question {
    Change(ChangeId),
    Members { group: GroupId, number: u64 },
}

/// A question that is not answered yet.
#[derive(Debug)]
pub(crate) struct Asked {
    node: NodeId,
    life: u64,
    question: Question,
    is_done: bool,
}

impl Simulation {
    /// Has the leader of the catalog change it, if there is one.
    pub(crate) fn change_catalog(&mut self, change: Change) {
        self.propose_to_catalog(change);
    }

    /// The same, with the request by which the leader is asked.
    pub(crate) fn propose_to_catalog(&mut self, change: Change) -> Option<RequestId> {
        let leader = self.leader_of(GroupId::CATALOG)?;
        let command = CatalogCommand { actor: "simulation".into(), change, requester: None }.encode();
        let request = self.request(leader);
        self.tell(leader, [Input::command(GroupId::CATALOG, request, Command::new(command))]);
        Some(request)
    }

    /// Asks how the catalog is now.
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

    /// Whether this is what a node asks the catalog.
    pub(crate) fn is_refresh(&mut self, id: NodeId, request: RequestId) -> bool {
        let refresh = self.running(id).and_then(|running| running.refresh);
        refresh.is_some_and(|refresh| refresh.request == request)
    }

    /// The node knows the catalog as it was when that was asked: everything that is due is done.
    pub(crate) fn refreshed(&mut self, id: NodeId) {
        if let Some(running) = self.running(id) {
            running.refresh = None;
        }
        self.run_controller(id, true);
    }

    /// A node that nobody has told how the catalog is gives up on it for now.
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
        self.tell_controller(id, ControlInput::NotRefreshed);
    }

    /// A controller wants to hear what came of a request. None: there was nobody to ask.
    pub(super) fn expect_answer(&mut self, id: NodeId, request: Option<RequestId>, question: Question) {
        let request = request.unwrap_or_else(|| self.request(id));
        let life = self.node(id).life;
        self.asked.insert(request, Asked { node: id, life, question, is_done: false });
        self.push(PATIENCE, Event::Answer { node: id, request });
    }

    /// A request is over, done or not. If a controller has asked for it, that hears so in a moment.
    pub(crate) fn question_over(&mut self, request: RequestId, is_done: bool) {
        if let Some(asked) = self.asked.get_mut(&request) {
            asked.is_done = is_done;
            let node = asked.node;
            let after = delay(&mut self.random.network, self.faults.message_delay_us_max);
            self.push(after, Event::Answer { node, request });
        }
    }

    /// A request was refused: perhaps the one that asks the catalog.
    pub(crate) fn refresh_refused(&mut self, id: NodeId, request: RequestId) {
        if self.is_refresh(id, request) {
            self.refresh_failed(id);
        }
    }

    /// A controller hears what came of its request, unless it has heard before.
    pub(crate) fn answer_question(&mut self, request: RequestId) {
        let Some(Asked { node, life, question, is_done }) = self.asked.remove(&request) else { return };
        if self.node(node).life != life {
            return;
        }
        let answer = match question {
            Question::Change(change) => ControlInput::Changed { change, is_made: is_done },
            Question::Members { group, number } => {
                let refused = (!is_done).then(|| "raft did not take it".to_owned());
                ControlInput::MembersAnswered { group, number, refused }
            }
        };
        self.tell_controller(node, answer);
    }
}
