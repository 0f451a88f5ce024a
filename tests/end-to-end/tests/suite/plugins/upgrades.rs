//! Tests of plugin upgrades, rollbacks and migrations, while clients submit commands.

use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::{Cluster, Settings, component, requests::reason_of, wait};
use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinHandle;

const CLIENTS: u64 = 3;
/// The number of commands to acknowledge between two version changes.
const PHASE_COMMANDS: u64 = 30;

/// Returns the plugin with a custom section appended: the same behavior, but a different digest.
fn plugin_with_custom_section(plugin: &str, tag: u8) -> Vec<u8> {
    let mut bytes = fs::read(component(plugin)).expect("the component can be read");
    // Section ID 0 (custom), section length, name length, name, content.
    bytes.extend([0, 4, 2, b'n', b'o', tag]);
    bytes
}

/// Clients that submit commands until they are stopped, each with its own keys. The only permitted error is
/// an unknown outcome, which a leader change can cause.
struct Load {
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    clients: Vec<JoinHandle<Outcomes>>,
}

/// The outcomes of one client's commands.
#[derive(Clone, Copy, Debug, Default)]
struct Outcomes {
    applied: u64,
    unknown: u64,
    /// The sequence number of the last acknowledged command.
    last: Option<u64>,
}

fn client(cluster: &Cluster) -> Client {
    let config = ClientConfig { deadline: Duration::from_secs(60), ..ClientConfig::default() };
    Client::lazy(cluster.addresses(), config).expect("addresses")
}

impl Load {
    fn start(cluster: &Cluster, plugin: &'static str) -> Self {
        let (stop, answered) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let client = client(cluster);
        let run = |number| {
            let (client, stop, answered) = (client.clone(), stop.clone(), answered.clone());
            async move {
                let mut outcomes = Outcomes::default();
                for count in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    match client.submit("test/group", command(plugin, number, count)).await {
                        Ok(_) => {
                            (outcomes.applied, outcomes.last) = (outcomes.applied + 1, Some(count));
                            answered.fetch_add(1, Ordering::Relaxed);
                        }
                        Err(error) if error.outcome_unknown() => outcomes.unknown += 1,
                        Err(error) => panic!("unexpected client error: {error:?}"),
                    }
                }
                outcomes
            }
        };
        let clients = (0..CLIENTS).map(|number| tokio::spawn(run(number))).collect();
        Self { stop, answered, clients }
    }

    /// Waits until `PHASE_COMMANDS` more commands are acknowledged.
    async fn wait_for_phase(&self) {
        let count = self.answered.load(Ordering::Relaxed) + PHASE_COMMANDS;
        wait::until("clients make progress", || async {
            let answered = self.answered.load(Ordering::Relaxed);
            if answered >= count { Ok(()) } else { Err(format!("{answered} of {count}")) }
        })
        .await;
    }

    /// Stops the clients, and returns the outcomes of each.
    async fn finish(self) -> Vec<Outcomes> {
        self.stop.store(true, Ordering::Relaxed);
        let mut results = Vec::new();
        for client in self.clients {
            results.push(client.await.expect("no client panics"));
        }
        results
    }
}

fn command(plugin: &str, number: u64, count: u64) -> String {
    match plugin {
        "kv" => format!("batch put client-{number}-{count} {count} ; allocate all 1"),
        _ => "add 1".to_owned(),
    }
}

/// Checks that every acknowledged command was applied exactly once. Returns the number of applied commands.
async fn assert_applied_once(cluster: &Cluster, plugin: &str, results: &[Outcomes]) -> u64 {
    if plugin == "kv" {
        for (number, last) in
            (0..).zip(results).filter_map(|(number, outcomes)| Some((number, outcomes.last?)))
        {
            let stored = cluster.query_reply("group", &format!("get client-{number}-{last}")).await;
            assert_eq!(stored, last.to_string());
        }
    }
    let query = if plugin == "kv" { "sequence all" } else { "get" };
    let total: u64 = cluster.query_reply("group", query).await.parse().expect("a number");
    let applied = results.iter().map(|outcomes| outcomes.applied).sum::<u64>();
    let unknown = results.iter().map(|outcomes| outcomes.unknown).sum::<u64>();
    assert!(total >= applied, "{applied} commands were acknowledged, but only {total} were applied");
    assert!(
        total <= applied + unknown,
        "{total} commands were applied, but only {applied} were acknowledged and {unknown} are unknown"
    );
    total
}

/// Returns the current term of the group's leader.
async fn term(cluster: &Cluster) -> u64 {
    let leader = cluster.leader("group").await;
    cluster.replica(leader, "group").await.expect("a replica").term
}

fn upgrade(cluster: &Cluster, reference: &str) {
    let output = cluster.quorate(&["group", "upgrade", "test/group", reference, "--timeout", "60s"]);
    assert_eq!(output.code, 0, "{output:?}");
}

/// Publishes the plugin's second version, which has a different state format, as `test/PLUGIN@2`.
async fn upload_second(cluster: &Cluster, plugin: &str) -> String {
    let reference = format!("test/{plugin}@2");
    let bytes = fs::read(component(&format!("second-{plugin}"))).expect("the component can be read");
    cluster.upload_bytes(2, &reference, &bytes).await.expect("uploaded");
    reference
}

async fn upgrade_and_roll_back_under_load(plugin: &'static str) {
    let mut cluster = Cluster::start().await;
    cluster.upload(plugin).await;
    let second = format!("test/{plugin}@2");
    cluster.upload_bytes(2, &second, &plugin_with_custom_section(plugin, 2)).await.expect("uploaded");
    cluster.create("group", plugin).await;

    let initial_term = term(&cluster).await;
    let load = Load::start(&cluster, plugin);
    load.wait_for_phase().await;
    upgrade(&cluster, &second);
    load.wait_for_phase().await;
    let rollback = cluster.quorate(&["group", "rollback", "test/group", "--timeout", "60s"]);
    assert_eq!(rollback.code, 0, "{rollback:?}");
    load.wait_for_phase().await;
    upgrade(&cluster, &second);
    load.wait_for_phase().await;
    let results = load.finish().await;
    cluster.assert_replicas_converge("group").await;
    let all_outcomes_known = results.iter().all(|client_outcomes| client_outcomes.unknown == 0);
    assert!(
        all_outcomes_known || term(&cluster).await > initial_term,
        "outcomes are unknown although the leader did not change: {results:?}"
    );
    let total = assert_applied_once(&cluster, plugin, &results).await;

    let history = cluster.quorate(&["group", "history", "test/group", "--output", "json"]).json();
    assert_eq!(history["plugin"], second);
    let outcomes: Vec<_> = history["upgrades"].as_array().expect("a list").iter().collect();
    assert_eq!(outcomes.len(), 3, "{history}");
    assert!(outcomes.iter().all(|upgrade| upgrade["outcome"] == "done"), "{history}");
    assert_eq!(outcomes[1]["rollback"], true);
    assert_eq!(outcomes[1]["to"], format!("test/{plugin}@1"));

    for node in 1..=3 {
        cluster.node_mut(node).kill();
    }
    for node in 1..=3 {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.assert_replicas_converge("group").await;
    assert_eq!(assert_applied_once(&cluster, plugin, &results).await, total);
    let digests = plugin_digests(&cluster).await;
    assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
    assert_eq!(Some(digests[0].as_str()), outcomes[0]["digest"].as_str(), "the second version runs");
}

/// Returns the digest of the plugin that each replica runs.
async fn plugin_digests(cluster: &Cluster) -> Vec<String> {
    let mut digests = Vec::new();
    for node in 1..=3 {
        let replica = cluster.replica(node, "group").await.expect("a replica");
        digests.push(replica.plugin_digest.iter().map(|byte| format!("{byte:02x}")).collect());
    }
    digests
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_machine_is_upgraded_and_rolled_back_under_load() {
    upgrade_and_roll_back_under_load("kv").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_machine_is_upgraded_and_rolled_back_under_load() {
    upgrade_and_roll_back_under_load("counter").await;
}

#[tokio::test]
async fn restarted_and_new_replicas_run_upgraded_version() {
    let configuration = "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned();
    for plugin in ["kv", "counter"] {
        let settings = Settings { nodes: 4, configuration: configuration.clone(), ..Settings::default() };
        let mut cluster = Cluster::start_with(settings).await;
        cluster.upload(plugin).await;
        let second = format!("test/{plugin}@2");
        cluster.create_on("group", plugin, &[1, 2, 3]).await;
        let command = |number: u32| match plugin {
            "kv" => format!("put key-{number} {number}"),
            _ => "add 1".to_owned(),
        };
        for number in 0..10 {
            cluster.submit("group", &command(number)).await;
        }
        cluster.node_mut(3).kill();
        cluster.upload_bytes(2, &second, &plugin_with_custom_section(plugin, 2)).await.expect("uploaded");
        // The upgrade waits a while for the node that is down, and then proceeds without it.
        upgrade(&cluster, &second);
        for number in 10..15 {
            cluster.submit("group", &command(number)).await;
        }
        cluster.node_mut(3).start();
        cluster.ready().await;
        cluster.assert_replicas_converge_on("group", &[1, 2, 3]).await;
        for number in 15..60 {
            cluster.submit("group", &command(number)).await;
        }
        let learner =
            ["group", "members", "add", "test/group", "--node", "4", "--learner", "--timeout", "60s"];
        let added = cluster.quorate(&learner);
        assert_eq!(added.code, 0, "{added:?}");
        cluster.assert_replicas_converge("group").await;
        let leader = cluster.replica(1, "group").await.expect("a replica");
        for node in 2..=4 {
            let replica = cluster.replica(node, "group").await.expect("a replica");
            assert_eq!(replica.plugin_digest, leader.plugin_digest, "node {node}");
        }
        let described = cluster.quorate(&["group", "describe", "test/group"]);
        assert!(described.stdout.contains(&format!("plugin  {second}")), "{described:?}");
    }
}

async fn migrate_under_load_with_leader_crash(plugin: &'static str) {
    let mut cluster = Cluster::start().await;
    cluster.upload(plugin).await;
    let second = upload_second(&cluster, plugin).await;
    cluster.create("group", plugin).await;
    let load = Load::start(&cluster, plugin);
    load.wait_for_phase().await;
    let requested = cluster.quorate(&["group", "upgrade", "test/group", &second, "--no-wait"]);
    assert_eq!(requested.code, 0, "{requested:?}");
    // Kill the leader at an arbitrary point of the upgrade.
    let leader = cluster.leader("group").await;
    cluster.node_mut(leader).kill();
    load.wait_for_phase().await;
    cluster.node_mut(leader).start();
    // Repeating the request changes nothing, but waits for the upgrade to finish.
    upgrade(&cluster, &second);
    load.wait_for_phase().await;
    let results = load.finish().await;
    cluster.ready().await;
    cluster.assert_replicas_converge("group").await;
    for node in 1..=3 {
        let replica = cluster.replica(node, "group").await.expect("a replica");
        assert_eq!(replica.state_version, 2, "node {node}");
    }
    let total = assert_applied_once(&cluster, plugin, &results).await;

    // A rollback is impossible, because the first version cannot read the second version's state.
    let rollback = cluster.quorate(&["group", "rollback", "test/group", "--timeout", "60s"]);
    assert_ne!(rollback.code, 0, "{rollback:?}");
    assert!(
        rollback.stderr.contains("UPGRADE_FAILED") && rollback.stderr.contains("does not export"),
        "{rollback:?}"
    );
    assert_eq!(assert_applied_once(&cluster, plugin, &results).await, total);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_machine_migration_survives_leader_crash() {
    migrate_under_load_with_leader_crash("kv").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_machine_migration_survives_leader_crash() {
    migrate_under_load_with_leader_crash("counter").await;
}

#[tokio::test]
async fn upgrade_fails_if_migration_traps() {
    const PANIC_MESSAGE: &str = "a migration that traps, as asked";
    for plugin in ["kv", "counter"] {
        let mut cluster = Cluster::start().await;
        cluster.upload(plugin).await;
        let second = upload_second(&cluster, plugin).await;
        cluster.create("group", plugin).await;
        let (trap, fix, query) = match plugin {
            "kv" => ("put trap-migrate yes", "delete trap-migrate", "get trap-migrate"),
            _ => ("add 13", "add 1", "get"),
        };
        cluster.submit_reply("group", trap).await;
        let before = cluster.query_reply("group", query).await;
        let arguments = ["group", "upgrade", "test/group", &second, "--timeout", "60s"];
        let failed = cluster.quorate(&arguments);
        assert_ne!(failed.code, 0, "{failed:?}");
        assert!(failed.stderr.contains("UPGRADE_FAILED"), "{failed:?}");
        let text = &failed.stderr;
        assert!(text.contains("the plugin trapped") && text.contains(PANIC_MESSAGE), "{failed:?}");
        assert_eq!(cluster.query_reply("group", query).await, before, "the first version keeps running");
        cluster.assert_replicas_converge("group").await;
        for node in 1..=3 {
            cluster.node_mut(node).kill();
            cluster.node_mut(node).start();
        }
        cluster.ready().await;
        cluster.assert_replicas_converge("group").await;
        let described = cluster.quorate(&["group", "describe", "test/group"]);
        let text = &described.stdout;
        assert!(text.contains("failed: the plugin trapped") && text.contains(PANIC_MESSAGE), "{described:?}");
        cluster.submit_reply("group", fix).await;
        upgrade(&cluster, &second);
        cluster.assert_replicas_converge("group").await;
        let replica = cluster.replica(1, "group").await.expect("a replica");
        assert_eq!(replica.state_version, 2);
    }
}

#[tokio::test]
async fn group_freezes_after_traps_until_unfrozen_or_upgraded() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    let second = upload_second(&cluster, "counter").await;
    let created = cluster.quorate(&[
        "group",
        "create",
        "test/group",
        "--plugin",
        "test/counter@1",
        "--freeze-after",
        "2",
    ]);
    assert_eq!(created.code, 0, "{created:?}");
    cluster.submit("group", "add 1").await;
    cluster.submit("group", "trap").await;
    cluster.submit("group", "add 1").await;
    let freeze = async |cluster: &Cluster| {
        cluster.submit("group", "trap").await;
        cluster.submit("group", "trap").await;
        let refused = wait::until("the leader refuses a command", || async {
            let leader = cluster.leader("group").await;
            let refused = cluster.submit_to(leader, "group", "add 1").await.expect_err("the group is frozen");
            // The node that reported the leader may not have learned of an election yet.
            if reason_of(&refused) == "NOT_LEADER" { Err(refused.to_string()) } else { Ok(refused) }
        })
        .await;
        assert_eq!(reason_of(&refused), "GROUP_FROZEN", "{refused:?}");
    };
    freeze(&cluster).await;
    assert_eq!(cluster.query_reply("group", "get").await, "2", "a frozen group answers queries");
    let described = cluster.quorate(&["group", "describe", "test/group"]);
    assert!(described.stdout.contains("frozen since entry"), "{described:?}");
    for node in 1..=3 {
        cluster.node_mut(node).kill();
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    assert_eq!(cluster.query_reply("group", "get").await, "2", "the group has a leader again");
    let refused = cluster.quorate(&["submit", "test/group", "add 1"]);
    assert!(refused.stderr.contains("GROUP_FROZEN"), "{refused:?}");

    let unfrozen = cluster.quorate(&["group", "unfreeze", "test/group"]);
    assert_eq!(unfrozen.code, 0, "{unfrozen:?}");
    assert_eq!(cluster.submit_reply("group", "add 1").await, "3");
    freeze(&cluster).await;
    upgrade(&cluster, &second);
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
    let policy = cluster.quorate(&["group", "poison", "test/group", "--freeze-after", "0"]);
    assert_eq!(policy.code, 0, "{policy:?}");
    for _ in 0..5 {
        cluster.submit("group", "trap").await;
    }
    assert_eq!(cluster.submit_reply("group", "add 1").await, "5");
    cluster.assert_replicas_converge("group").await;
}
