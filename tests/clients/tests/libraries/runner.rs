//! Runs scripted scenarios concurrently against one driver, each with its own nodes.

use crate::stalls;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use quorate_client_conformance::{
    Client, Driver,
    scripted::{Action, Method, Nodes},
};
use quorate_proto::reason;
use serde_json::{Value, json};
use std::{
    env,
    fmt::Write as _,
    io::{self, Write as _},
    mem,
    sync::Arc,
};
use tokio::sync::Mutex;

/// The group that clients address by default.
pub(crate) const GROUP: &str = "acme/orders";

/// Selects the scenarios whose names contain its value.
const FILTER_VARIABLE: &str = "QUORATE_SCENARIO";

/// Scenarios mostly wait for timeouts, so many can share a core. A later pass runs only those that a stall may have failed.
const CONCURRENCY_BY_PASS: [usize; 3] = [24, 4, 1];

const REPORTED_CALLS_MAX: usize = 12;

/// A scenario's view of its driver and nodes.
pub(crate) struct Context {
    pub(crate) driver: Arc<Driver>,
    pub(crate) nodes: Nodes,
    /// Whether clients use the `Batch` stream.
    pub(crate) batch: bool,
    clients: Mutex<Vec<Client>>,
}

impl Context {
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

    /// Returns a report if the scenario fails.
    async fn run(&self, driver: Arc<Driver>, batch: bool) -> Option<String> {
        let context =
            Arc::new(Context { driver, nodes: Nodes::start().await, batch, clients: Mutex::default() });
        let result = tokio::spawn((self.body)(context.clone())).await;
        let (calls, closing) = (context.nodes.log(), context.clone());
        let error = result.and(tokio::spawn(async move { closing.close().await }).await).err()?;
        let panic = error.into_panic();
        let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref().copied());
        let mut report =
            format!("FAILED {} (batch: {batch})\n  {}\n", self.name, message.unwrap_or_default());
        for (number, call) in calls.iter().enumerate().skip(calls.len().saturating_sub(REPORTED_CALLS_MAX)) {
            writeln!(report, "    call {number} at {call:?}").expect("writing to a string succeeds");
        }
        Some(report)
    }
}

/// Lists functions of type `async fn(&Context)` as scenarios.
macro_rules! scenarios {
    ($($function:ident: $runs:expr,)+) => {
        vec![$(Scenario::new(stringify!($function), $runs, |context| async move { $function(&context).await })),+]
    };
}
pub(crate) use scenarios;

/// Runs the scenarios, and then panics with all failures.
pub(crate) async fn run(driver: &Arc<Driver>, mut scenarios: Vec<Scenario>) {
    let filter = env::var(FILTER_VARIABLE).unwrap_or_default();
    scenarios.retain(|scenario| scenario.name.contains(&filter));
    assert!(!scenarios.is_empty(), "{FILTER_VARIABLE} matches no scenario");

    // A runtime that is still loading its code could mistake its own delay for a silent node.
    let warm_up = Scenario::new("warm-up", Runs::PerTransport, |context| async move {
        let client = context.client().await;
        context.nodes.script(Method::Query, [Action::Fail(reason::NOT_LEADER), Action::Succeed]);
        client.submit("a").await.is("reply a");
        client.submit_with("a", json!({"idempotency_key": "k"})).await.is("reply a");
        client.for_key("k").query("a").await.is("reply a");
        client.watch(json!({})).await.stop().await;
    });
    for batch in warm_up.transports(driver) {
        if let Some(report) = warm_up.run(driver.clone(), batch).await {
            panic!("{report}");
        }
    }

    let runs = scenarios
        .iter()
        .flat_map(|scenario| scenario.transports(driver).into_iter().map(move |batch| (scenario, batch)));
    let mut runs: Vec<_> = runs.collect();
    let (total, mut failures) = (runs.len(), Vec::new());
    for concurrency in CONCURRENCY_BY_PASS {
        let pass = stream::iter(mem::take(&mut runs)).map(|(scenario, batch)| async move {
            (scenario, batch, stalls::detect(driver, scenario.run(driver.clone(), batch)).await)
        });
        for (scenario, batch, (report, stalled)) in
            pass.buffer_unordered(concurrency).collect::<Vec<_>>().await
        {
            let Some(report) = report else { continue };
            if stalled && concurrency > 1 {
                // Unlike `eprintln!`, this is visible even if the test passes.
                let _ = write!(io::stderr(), "{}: repeating after a possible stall: {report}", driver.name);
                runs.push((scenario, batch));
            } else {
                failures.push(report);
            }
        }
    }
    assert!(
        failures.is_empty(),
        "{} fails {} of {total} scenarios:\n{}",
        driver.name,
        failures.len(),
        failures.concat()
    );
}
