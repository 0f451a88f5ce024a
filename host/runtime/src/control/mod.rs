//! The node's controller at work: shown what the node knows, and what it decides carried out.

mod effects;
mod hosting;
mod notices;
mod plugins;
mod task;

pub(crate) use hosting::Hosting;
pub(crate) use plugins::HeldPlugins;
pub(crate) use task::ControlTask;

use crate::{clock, view::ReplicaState};
use quorate_node::control::{ControlInput, Controller};
use quorate_types::GroupId;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// The controller of a node, for whoever has something to tell it or to ask.
pub(crate) struct Control {
    controller: Mutex<Controller>,
    news: Notify,
}

crate::thread_safety::threads_share!(Control { controller, news });

impl Control {
    pub(crate) fn new(controller: Controller) -> Self {
        Self { controller: Mutex::new(controller), news: Notify::new() }
    }

    /// A controller that nobody asks.
    #[cfg(test)]
    pub(crate) fn for_tests() -> Self {
        let identity = quorate_node::control::NodeIdentity {
            node: quorate_types::NodeId(1),
            address: String::new(),
            engine_fingerprint: String::new(),
            folder: quorate_types::FolderId(1),
            cluster: String::new(),
            listed: Default::default(),
        };
        Self::new(Controller::new(identity, Default::default(), Default::default()))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Controller> {
        self.controller.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells the controller something, and has it look at what follows.
    pub(crate) fn tell(&self, input: ControlInput) {
        self.lock().take(clock::now().monotonic, input);
        self.look();
    }

    /// Has the controller look soon.
    pub(crate) fn look(&self) {
        self.news.notify_one();
    }

    /// How the replica of a group on this node is that does not run.
    pub(crate) fn replica_state(&self, group: GroupId) -> ReplicaState {
        self.lock().hosting().state(group)
    }

    /// The same in words.
    pub(crate) fn why_not_running(&self, group: GroupId) -> String {
        match self.replica_state(group) {
            ReplicaState::Starting { why } | ReplicaState::Failed { why } => why,
            ReplicaState::Running => "the replica has just started".to_owned(),
        }
    }
}
