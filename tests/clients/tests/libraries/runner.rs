//! Runs scripted scenarios against one driver, each once and with its own nodes.
//!
//! Scenarios take turns, so that no attempt queues in the driver behind the work of others until its node seems silent.
//! Only those that wait for a timer overlap.

use futures::{FutureExt, future::BoxFuture};
use quorate_client_conformance::{Client, Driver, scripted::Nodes};
use serde_json::{Value, json};
use std::{
    env,
    fmt::Write as _,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Mutex, task::JoinHandle, time::sleep};
use tokio_util::sync::CancellationToken;

/// The group that clients address by default.
pub(crate) const GROUP: &str = "acme/orders";

/// Selects the scenarios whose names contain its value.
const FILTER_VARIABLE: &str = "QUORATE_SCENARIO";

/// Spaces out the waiting scenarios, so that their timers do not all expire together.
const STAGGER: Duration = Duration::from_millis(100);

const REPORTED_CALLS_MAX: usize = 12;

/// A scenario's view of its driver and nodes.
pub(crate) struct Context {
    pub(crate) driver: Arc<Driver>,
    pub(crate) nodes: Nodes,
    /// Whether clients use the `Batch` stream.
    pub(crate) batch: bool,
    clients: Mutex<Vec<Client>>,
    waiting: CancellationToken,
}

impl Context {
    /// Lets the next scenario start, because the rest of this one mostly waits for a timer.
    pub(crate) fn start_waiting(&self) {
        self.waiting.cancel();
    }

    /// A client that knows all nodes.
    pub(crate) async fn client(&self) -> Client {
        self.client_with(json!({})).await
    }

    /// A client that knows one node.
    pub(crate) async fn client_of(&self, node: usize) -> Client {
        self.client_with(json!({"addresses": [self.nodes.addresses()[node]]})).await
    }

    /// A client with options. The runner closes it after the scenario.
    pub(crate) async fn client_with(&self, mut options: Value) -> Client {
        if !self.batch {
            options["batch"] = false.into();
        }
        let client = Client::connect(&self.driver, &self.nodes.addresses(), GROUP, options).await;
        self.clients.lock().await.push(client.clone());
        client
    }

    /// Closes the scenario's clients.
    pub(crate) async fn close(&self) {
        for client in self.clients.lock().await.drain(..) {
            client.close().await;
        }
    }
}

/// When a scenario runs.
#[derive(Clone, Copy)]
pub(crate) enum Runs {
    /// Once, with the library's default transport.
    Once,
    /// With and without `Batch`, if the library has both.
    PerTransport,
    /// Once, if the driver declares this capability.
    With(&'static str),
}

pub(crate) struct Scenario {
    name: String,
    runs: Runs,
    body: Box<dyn Fn(Arc<Context>) -> BoxFuture<'static, ()>>,
}

impl Scenario {
    pub(crate) fn new<F>(name: &str, runs: Runs, body: impl Fn(Arc<Context>) -> F + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self { name: name.to_owned(), runs, body: Box::new(move |context| body(context).boxed()) }
    }

    /// The values of [`Context::batch`] to run with.
    fn transports(&self, driver: &Driver) -> Vec<bool> {
        match self.runs {
            Runs::With(capability) if !driver.supports(capability) => Vec::new(),
            Runs::PerTransport if driver.supports("batch") => vec![true, false],
            _ => vec![driver.supports("batch")],
        }
    }

    /// Runs the scenario until it ends or starts waiting. The task returns a report if the scenario fails.
    async fn take_turn(&self, driver: Arc<Driver>, batch: bool) -> JoinHandle<Option<String>> {
        let (clients, waiting) = Default::default();
        let context = Arc::new(Context { driver, nodes: Nodes::start().await, batch, clients, waiting });
        let outcome = report_failure(self.name.clone(), context.clone(), (self.body)(context.clone()));
        let ended = CancellationToken::new();
        let running = ended.clone().drop_guard();
        let task = tokio::spawn(outcome.inspect(move |_| drop(running)));
        tokio::select! {
            () = ended.cancelled() => {}
            () = context.waiting.cancelled() => sleep(STAGGER).await,
        }
        task
    }
}

/// Runs a scenario's body and closes its clients. Returns a report if either panics.
async fn report_failure(name: String, context: Arc<Context>, body: BoxFuture<'static, ()>) -> Option<String> {
    let start = Instant::now();
    let result = tokio::spawn(body).await;
    let (calls, batch, elapsed) = (context.nodes.log(), context.batch, start.elapsed());
    let error = result.and(tokio::spawn(async move { context.close().await }).await).err()?;
    let panic = error.into_panic();
    let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
    let mut report =
        format!("FAILED {name} (batch: {batch}) after {elapsed:.1?}\n  {}\n", message.unwrap_or_default());
    for (number, call) in calls.iter().enumerate().skip(calls.len().saturating_sub(REPORTED_CALLS_MAX)) {
        let time = call.received.unwrap_or(start) - start;
        writeln!(report, "    call {number} after {time:.1?} at {call:?}")
            .expect("writing to a string succeeds");
    }
    Some(report)
}

/// Lists functions of type `async fn(&Context)` as scenarios.
macro_rules! scenarios {
    ($($function:ident: $runs:expr,)+) => {
        vec![$(Scenario::new(stringify!($function), $runs, |context| async move { $function(&context).await })),+]
    };
}
pub(crate) use scenarios;

/// Runs the warm-up and the selected scenarios, and then panics with all failures.
pub(crate) async fn run(driver: &Arc<Driver>, warm_up: Vec<Scenario>, mut scenarios: Vec<Scenario>) {
    let filter = env::var(FILTER_VARIABLE).unwrap_or_default();
    scenarios.retain(|scenario| scenario.name.contains(&filter));
    assert!(!scenarios.is_empty(), "{FILTER_VARIABLE} matches no scenario");

    let mut tasks = Vec::new();
    for scenario in warm_up.iter().chain(&scenarios) {
        for batch in scenario.transports(driver) {
            tasks.push(scenario.take_turn(driver.clone(), batch).await);
        }
    }
    let (total, mut failures) = (tasks.len(), Vec::new());
    for task in tasks {
        failures.extend(task.await.expect("a scenario's panic is caught"));
    }
    assert!(
        failures.is_empty(),
        "{} fails {} of {total} scenarios:\n{}",
        driver.name,
        failures.len(),
        failures.concat()
    );
}
