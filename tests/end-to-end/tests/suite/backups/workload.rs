//! Submits commands continuously to the fixture's groups, and models each group's state at every index.

use super::Fixture;
use quorate_client::{ClientConfig, Outcome, Session};
use quorate_end_to_end::wait;
use serde_json::Value;
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinSet;

const COMMAND_INTERVAL: Duration = Duration::from_millis(20);

/// One group's acknowledged commands.
pub(super) struct Model {
    pub(super) group: &'static str,
    /// A query that returns the number of applied commands.
    pub(super) count_query: &'static str,
    command: fn(usize) -> String,
    indexes: Mutex<Vec<u64>>,
}

impl Model {
    /// The number of commands up to and including `index`.
    pub(super) fn count_at(&self, index: u64) -> usize {
        self.indexes.lock().expect("no writer panics").partition_point(|acknowledged| *acknowledged <= index)
    }

    pub(super) fn count(&self) -> usize {
        self.count_at(u64::MAX)
    }

    async fn write(self: Arc<Self>, session: Session, stop: Arc<AtomicBool>) {
        while !stop.load(Ordering::Relaxed) {
            let submitted = session.submit((self.command)(self.count())).await.expect("the session retries");
            assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
            self.indexes.lock().expect("no writer panics").push(submitted.position.index);
            tokio::time::sleep(COMMAND_INTERVAL).await;
        }
    }
}

/// One writer for each group. Sessions keep the models exact when nodes fail.
pub(super) struct Workload {
    pub(super) models: [Arc<Model>; 2],
    writers: JoinSet<()>,
    stop: Arc<AtomicBool>,
}

impl Workload {
    pub(super) fn new() -> Self {
        let model = |group, count_query, command: fn(usize) -> String| {
            Arc::new(Model { group, count_query, command, indexes: Mutex::default() })
        };
        let models = [
            model("test/pairs", "sequence orders", |number| {
                format!("batch allocate orders 1 ; put order/{} {number}", number % 100)
            }),
            model("test/count", "get", |_| "add 1".to_owned()),
        ];
        Self { models, writers: JoinSet::new(), stop: Arc::default() }
    }

    pub(super) async fn start(&mut self, fixture: &Fixture) {
        let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
        let client = fixture.cluster.client(config).expect("valid addresses");
        self.stop = Arc::default();
        for model in &self.models {
            let session = client.open_session(model.group, wait::WAIT_TIMEOUT).await.expect("a session");
            self.writers.spawn(model.clone().write(session, self.stop.clone()));
        }
    }

    /// Waits until each group has acknowledged this many more commands.
    pub(super) async fn advance(&self, commands: usize) {
        for (model, target) in self.models.each_ref().map(|model| (model, model.count() + commands)) {
            wait::until("the workload advances", async || {
                (model.count() >= target).then_some(()).ok_or_else(|| format!("{} is stuck", model.group))
            })
            .await;
        }
    }

    /// Stops the writers, and returns when no command is in flight, so that the models are complete.
    pub(super) async fn stop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        while let Some(result) = self.writers.join_next().await {
            result.expect("every command succeeds");
        }
    }

    /// Waits until the archive lists every command that has been acknowledged so far.
    pub(super) async fn wait_until_archived(&self, fixture: &Fixture) {
        for (model, target) in self.models.each_ref().map(|model| (model, model.count())) {
            wait::until(&format!("{} is archived", model.group), async || {
                let output = fixture.run("backup list ARCHIVE --output json");
                let listing = serde_json::from_str(&output.stdout).unwrap_or_default();
                let last = listed(&listing, model.group, "ranges", "last_index").pop();
                last.filter(|last| model.count_at(*last) >= target).ok_or_else(|| format!("{output:?}"))
            })
            .await;
        }
    }
}

/// One field of each of a group's `bases` or `ranges` in the output of `backup list`.
pub(super) fn listed(listing: &Value, group: &str, kind: &str, field: &str) -> Vec<u64> {
    let histories =
        listing["groups"].as_array().into_iter().flatten().filter(|history| history["name"] == group);
    let items = histories.flat_map(|history| history[kind].as_array().expect("a list"));
    items.map(|item| item[field].as_u64().expect("an index")).collect()
}
