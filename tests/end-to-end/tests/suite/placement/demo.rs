//! `cargo xtask demo heal`: a node fails permanently, another joins, and nobody requests a move.

#![expect(clippy::print_stdout, reason = "the output is the demo")]

use super::{Fixture, has_note, is_settled_at, list, node, settings, voters};
use quorate_client::{ClientConfig, Outcome, Session};
use quorate_end_to_end::wait;
use serde_json::Value;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

const GROUPS: usize = 12;
const COMMAND_INTERVAL: Duration = Duration::from_millis(200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_repairs_and_balances_itself_under_load() {
    println!("\n== Four nodes run {GROUPS} counters with three replicas each, and clients increment them");
    let mut fixture = Fixture::start(settings(5), 4).await;
    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    let client = fixture.cluster.client(config).expect("valid addresses");
    let (stop, mut writers) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    for name in (1..=GROUPS).map(|number| format!("counter-{number}")) {
        fixture.create(&name, "").await;
        let session =
            client.open_session(&format!("test/{name}"), wait::WAIT_TIMEOUT).await.expect("a session");
        let writer = increment(session, stop.clone());
        writers.spawn(async move { (name, writer.await) });
    }
    println!("The driver normally waits for minutes. The demo shortens that.");
    show(&fixture, "placement set --dead-after 5s --settle 0s --warm-up 0s --cooldown 0s").await;
    show(&fixture, "placement plan").await;

    println!("\n== Node 1 is killed, and never returns");
    fixture.cluster.node_mut(1).kill();
    wait_and_show_plan(&fixture, "the driver misses node 1", |plan| {
        node(plan, 1)["health"] != "live" && !has_note(&plan["waits"], "reports")
    })
    .await;
    wait_and_show_plan(&fixture, "every group has three live replicas", |plan| {
        is_settled_at(plan, "replicas", &[0, 12, 12, 12])
    })
    .await;
    fixture.wait_for_voters("quorate/catalog", &[2, 3, 4]).await;

    println!("\n== Node 5 joins with an empty disk");
    let repairs = list(&fixture.history("move").await).len();
    fixture.join([5]).await;
    wait_and_show_plan(&fixture, "replicas and leaders are balanced", |plan| {
        is_settled_at(plan, "replicas", &[0, 9, 9, 9, 9]) && is_settled_at(plan, "leaders", &[0, 3, 3, 3, 3])
    })
    .await;
    let moves = list(&fixture.history("move").await).len() - repairs;
    println!("Balancing took {moves} moves, and the minimum is 9.");

    println!("\n== Every decision has a rule and a reason");
    show(&fixture, "placement history --count 100").await;
    show(&fixture, "placement explain test/counter-1").await;

    println!("\n== Node 1 holds nothing, and can be removed");
    show(&fixture, "node remove 1").await;
    stop.store(true, Ordering::Relaxed);
    let mut total = 0;
    for (name, acknowledged) in writers.join_all().await {
        assert_eq!(fixture.cluster.query_reply(&name, "get").await, acknowledged.to_string(), "{name}");
        let nodes = voters(&fixture.json(&format!("group members list test/{name}")).await);
        assert_eq!(nodes.len(), 3, "{name}");
        fixture.cluster.assert_replicas_converge_on(&name, &nodes).await;
        total += acknowledged;
    }
    println!(
        "{total} commands were acknowledged and applied once. No client saw an error, and all replicas agree."
    );
}

/// Returns the number of acknowledged commands. A lost or repeated command would change the next reply.
async fn increment(session: Session, stop: Arc<AtomicBool>) -> u64 {
    let mut count = 0;
    while !stop.load(Ordering::Relaxed) {
        count += 1;
        let submitted = session.submit("add 1").await.expect("the session retries");
        assert_eq!(submitted.outcome, Outcome::Reply(count.to_string().into()));
        tokio::time::sleep(COMMAND_INTERVAL).await;
    }
    count
}

async fn wait_and_show_plan(fixture: &Fixture, description: &str, condition: impl Fn(&Value) -> bool) {
    let start = Instant::now();
    fixture.wait_for_plan(description, condition).await;
    println!("{:.1} s later, {description}.", start.elapsed().as_secs_f64());
    show(fixture, "placement plan").await;
}

async fn show(fixture: &Fixture, line: &str) {
    let output = fixture.run_ok(line).await;
    println!("$ quorate {line}\n{}{}", output.stderr, output.stdout);
}
