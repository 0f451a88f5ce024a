//! Tests of the placement driver, operated through the CLI.

mod balance;
mod catalog;
mod demo;
mod drain;
mod repair;
mod zones;

use quorate_end_to_end::{Cluster, Output, Settings, wait};
use serde_json::Value;
use std::time::Duration;

/// The delay between polls. Each poll starts a process, which competes with the nodes for CPU time.
const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// Errors that an election causes. The commands of these tests are safe to repeat.
const TRANSIENT_REASONS: [&str; 3] = ["OUTCOME_UNKNOWN", "NOT_LEADER", "NO_QUORUM"];
const LARGE_DISK: &str = "disk_capacity_bytes = 2147483648";
const SMALL_DISK: &str = "disk_capacity_bytes = 1048576";

struct Fixture {
    cluster: Cluster,
}

/// Returns settings for three initial nodes and `nodes - 3` nodes that can join, with a placement driver that
/// executes its plans.
fn settings(nodes: u64) -> Settings {
    Settings { nodes, initial_nodes: Some(3), placement_acts: true, ..Settings::default() }
}

impl Fixture {
    /// Starts the first `running` nodes, with a driver that does not wait for them to warm up.
    async fn start(settings: Settings, running: u64) -> Self {
        let initial_nodes = settings.initial_nodes.unwrap_or(settings.nodes);
        let mut fixture = Self { cluster: Cluster::start_with(settings).await };
        fixture.join(initial_nodes + 1..=running).await;
        fixture.cluster.upload("counter").await;
        fixture.run_ok("placement set --warm-up 0s --settle 1h").await;
        fixture
    }

    async fn join(&mut self, nodes: impl IntoIterator<Item = u64>) {
        nodes.into_iter().for_each(|node| self.cluster.node_mut(node).start());
        self.cluster.ready().await;
    }

    fn run(&self, line: &str) -> Output {
        self.cluster.quorate(&line.split_whitespace().chain(["--timeout", "60s"]).collect::<Vec<_>>())
    }

    async fn run_ok(&self, line: &str) -> Output {
        let output = wait::until(line, async || {
            let output = self.run(line);
            let is_transient =
                output.code != 0 && TRANSIENT_REASONS.iter().any(|reason| output.stderr.contains(reason));
            if is_transient { Err(output.stderr) } else { Ok(output) }
        })
        .await;
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    }

    async fn json(&self, line: &str) -> Value {
        self.run_ok(&format!("{line} --output json")).await.json()
    }

    #[track_caller]
    fn assert_refused(&self, line: &str, text: &str) {
        let output = self.run(line);
        assert!(matches!(output.code, 1 | 2) && output.stderr.contains(text), "{line}: {output:?}");
    }

    /// Repeats a command until its JSON output satisfies `condition`.
    async fn poll_until(&self, description: &str, line: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait::until(description, async || {
            let output = self.json(line).await;
            if condition(&output) {
                return Ok(output);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            Err(output.to_string())
        })
        .await
    }

    /// Waits for a plan that satisfies `condition`, and checks that every polled plan respects the limits on
    /// concurrent moves.
    async fn wait_for_plan(&self, description: &str, condition: impl Fn(&Value) -> bool) -> Value {
        self.poll_until(description, "placement plan", |plan| {
            let targets = numbers(&plan["moves"], "to_node");
            let bound = |name: &str| plan["settings"][name].as_u64().expect("a setting");
            assert!(targets.len() as u64 <= bound("moves_max"), "{plan}");
            for target in &targets {
                let incoming = targets.iter().filter(|node| *node == target).count();
                assert!(incoming as u64 <= bound("moves_per_node_max"), "{plan}");
            }
            condition(plan)
        })
        .await
    }

    /// Creates the counter `test/NAME`.
    async fn create(&self, name: &str, options: &str) -> Value {
        self.json(&format!("group create test/{name} --plugin test/counter@1 {options}")).await
    }

    /// Waits until exactly these nodes are the group's data voters, and no change is in flight.
    async fn wait_for_voters(&self, group: &str, nodes: &[u64]) {
        let condition = |group: &Value| voters(group) == nodes && group["change"].is_null();
        self.poll_until(
            &format!("{group} is on {nodes:?}"),
            &format!("group members list {group}"),
            condition,
        )
        .await;
    }

    /// Returns the driver's past decisions with this action, oldest first.
    async fn history(&self, action: &str) -> Value {
        let history = self.json("placement history --count 1000").await;
        list(&history["decisions"]).iter().filter(|decision| decision["action"] == action).cloned().collect()
    }
}

#[track_caller]
fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("not a list: {value}"))
}

fn numbers(rows: &Value, field: &str) -> Vec<u64> {
    list(rows).iter().map(|row| row[field].as_u64().unwrap_or_else(|| panic!("no {field}: {row}"))).collect()
}

fn texts<'a>(rows: &'a Value, field: &str) -> Vec<&'a str> {
    list(rows).iter().map(|row| row[field].as_str().unwrap_or_else(|| panic!("no {field}: {row}"))).collect()
}

/// Whether a list of warnings, problems or waits has an item called `name`.
fn has_note(notes: &Value, name: &str) -> bool {
    texts(notes, "name").contains(&name)
}

fn voters(group: &Value) -> Vec<u64> {
    let voters = list(&group["members"]).iter().filter(|member| member["role"] == "voter");
    let mut nodes = numbers(&voters.cloned().collect(), "node");
    nodes.sort_unstable();
    nodes
}

fn node(plan: &Value, id: u64) -> &Value {
    list(&plan["nodes"]).iter().find(|node| node["id"] == id).unwrap_or(&Value::Null)
}

fn is_idle(plan: &Value) -> bool {
    list(&plan["moves"]).is_empty() && list(&plan["decisions"]).is_empty()
}

/// Whether the driver is idle, and each node has this many `replicas` or `leaders`.
fn is_settled_at(plan: &Value, field: &str, counts: &[u64]) -> bool {
    is_idle(plan) && numbers(&plan["nodes"], field) == counts
}
