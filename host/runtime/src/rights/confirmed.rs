//! Has a majority confirm the catalog by which this node decides who may do what.

use crate::{Deadline, RequestError, catalog::Catalog, clock};
use quorate_node::RightsAge;
use quorate_types::GroupId;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// How long a majority may take at a time to confirm it while nobody waits for that.
pub(super) const CONFIRM_WAIT_MAX: Duration = Duration::from_secs(5);
/// The pause between looks at whether the catalog was asked.
const WORD_PAUSE: Duration = Duration::from_millis(10);

/// How old what this node knows is, and who has it confirmed.
pub(super) struct Confirmed {
    catalog: Arc<Catalog>,
    age: Mutex<RightsAge>,
    /// One at a time reads the catalog anew for whoever shows a token.
    catching_up: tokio::sync::Mutex<()>,
}

impl Confirmed {
    pub(super) fn new(catalog: Arc<Catalog>) -> Self {
        let age = RightsAge::new(clock::monotonic(), catalog.cluster.config.rights_kept);
        Self { catalog, age: Mutex::new(age), catching_up: tokio::sync::Mutex::default() }
    }

    fn age(&self) -> MutexGuard<'_, RightsAge> {
        self.age.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a majority has confirmed it since the node began.
    pub(super) fn is_there(&self) -> bool {
        self.age().is_confirmed()
    }

    /// How far this node has applied the catalog.
    pub(super) fn applied(&self) -> u64 {
        self.catalog.registry.get(GroupId::CATALOG).map_or(0, |catalog| catalog.shared.applied.newest())
    }

    /// Has this node apply the catalog up to there.
    pub(super) async fn catch_up(&self, index: u64, deadline: Deadline) -> Result<(), RequestError> {
        let _turn = self.catching_up.lock().await;
        if self.applied() < index { self.confirm(deadline).await } else { Ok(()) }
    }

    /// Reads the catalog by a majority.
    pub(super) async fn confirm(&self, deadline: Deadline) -> Result<(), RequestError> {
        let asked = clock::monotonic();
        self.catalog.requests.barrier(GroupId::CATALOG, deadline).await?;
        self.age().confirm(asked);
        Ok(())
    }

    /// Has what this node knows be young enough for tokens to be taken by it. Nearly always it is, since
    /// [`keep`](Self::keep) has it confirmed in time; if it is not, whoever comes first asks.
    pub(super) async fn refresh(&self, deadline: Deadline) -> Result<(), RequestError> {
        if self.age().holds(clock::monotonic()) {
            return Ok(());
        }
        let outdated = || RequestError::RightsOutdated { node: self.catalog.cluster.node() };
        let _turn = self.catching_up.lock().await;
        if self.age().needs_word(clock::monotonic()) {
            return self.confirm(deadline).await.map_err(|_| outdated());
        }
        if self.age().holds(clock::monotonic()) { Ok(()) } else { Err(outdated()) }
    }

    /// Has it confirmed if that is due, and notes it when there is no majority for that: then it is tried again.
    pub(super) async fn keep(&self) {
        let has_tokens = self.catalog.cluster.catalog_state().access().tokens().next().is_some();
        if !self.age().is_due(clock::monotonic(), has_tokens) {
            return;
        }
        let asked = self.confirm(Deadline::after(CONFIRM_WAIT_MAX)).await;
        // A node that is starting, or ends, has yet to hear or needs no word. One that others keep apart hears none.
        let is_to_come =
            matches!(asked, Err(RequestError::GroupNotReady { .. } | RequestError::ShuttingDown));
        if asked.is_err() && !is_to_come {
            self.age().note_silence();
        }
    }

    /// Waits until the catalog was asked once since the node began, with an answer or without.
    pub(super) async fn await_word(&self, deadline: Deadline) -> Result<(), RequestError> {
        while !self.age().was_asked() {
            if deadline.remaining() <= WORD_PAUSE {
                let why = "the node does not know yet whether clients must authenticate";
                return Err(RequestError::NoQuorum {
                    group: GroupId::CATALOG,
                    why,
                    waited: deadline.waited(),
                });
            }
            tokio::time::sleep(WORD_PAUSE).await;
        }
        Ok(())
    }
}
