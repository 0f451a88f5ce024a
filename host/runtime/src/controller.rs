//! The shared handle of the node's controller. The `control` module runs it and executes its effects.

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

    /// Waits until [`look`](Self::look) is called.
    pub(crate) async fn notified(&self) {
        self.news.notified().await;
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
