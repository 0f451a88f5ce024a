//! Tests of membership changes in running groups.

use quorate_end_to_end::{Cluster, Output, Settings, wait};
use quorate_proto::v1::{ListNodesRequest, ReplicaRole, nodes_client::NodesClient};
use serde_json::Value;

/// The timeout of commands, which is as long as a test may wait.
const TIMEOUT: &str = "60s";

/// Starts four nodes, creates `test/group` on the first three, and submits three writes.
async fn group_on_three_of_four_nodes(plugin: &str) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes: 4, ..Settings::default() }).await;
    create_on_three_nodes(&cluster, plugin).await;
    cluster
}

async fn create_on_three_nodes(cluster: &Cluster, plugin: &str) {
    cluster.upload(plugin).await;
    cluster.create_on("group", plugin, &[1, 2, 3]).await;
    for number in 1..=3 {
        write(cluster, plugin, number).await;
    }
}

async fn write(cluster: &Cluster, plugin: &str, number: u64) {
    let command = if plugin == "kv" { format!("put key-{number} {number}") } else { "add 1".to_owned() };
    cluster.submit("group", &command).await;
}

/// Asserts that the group's state includes the write with this number.
async fn assert_has_write(cluster: &Cluster, plugin: &str, number: u64) {
    let request = if plugin == "kv" { format!("get key-{number}") } else { "get".to_owned() };
    assert_eq!(cluster.query_reply("group", &request).await, number.to_string());
}

fn run_members_command(cluster: &Cluster, arguments: &[&str]) -> Output {
    let mut all = vec!["group", "members"];
    all.extend(arguments);
    all.extend(["--timeout", TIMEOUT, "--output", "json"]);
    cluster.quorate(&all)
}

/// Returns the IDs of the nodes whose member has `role` in a `group members` report.
fn nodes_with_role(report: &Value, role: &str) -> Vec<u64> {
    let members = report["members"].as_array().expect("members").iter();
    members
        .filter(|member| member["role"] == role)
        .map(|member| member["node"].as_u64().expect("a node"))
        .collect()
}

/// Returns the node, replica ID and role of each member, which only a membership change alters.
fn member_placements(report: &Value) -> Vec<[&Value; 3]> {
    let members = report["members"].as_array().expect("members").iter();
    members.map(|member| ["node", "replica", "role"].map(|key| &member[key])).collect()
}

fn error_reason(output: &Output) -> String {
    assert_eq!(output.code, 1, "{output:?}");
    let error: Value = serde_json::from_str(&output.stderr).expect("JSON");
    error["error"]["reason"].as_str().expect("a reason").to_owned()
}

#[tokio::test]
async fn scenarios_without_faults() {
    let cluster = Cluster::start_with(Settings { nodes: 4, ..Settings::default() }).await;
    cluster.run(node_without_replica_shows_group_leader).await;
    cluster.run(learner_catches_up_and_is_promoted_to_voter).await;
    cluster.run(removed_replica_is_destroyed_and_readded_with_new_id).await;
    cluster.run(one_voter_is_replaced_in_single_change).await;
    cluster.run(a_whole_group_moves_to_another_node).await;
    cluster.run(hibernating_group_is_shown_and_can_change_members).await;
}

async fn node_without_replica_shows_group_leader(cluster: &Cluster) {
    create_on_three_nodes(cluster, "counter").await;
    for arguments in [&["group", "list"][..], &["group", "describe", "test/group"]] {
        let via_node_4 = ["--server", cluster.node(4).address(), "--output", "json"];
        wait::until("the leader is shown", async || {
            let leader = cluster.leader("group").await;
            let shown = cluster.quorate(&[arguments, &via_node_4].concat()).json();
            let group = shown["groups"].get(0).unwrap_or(&shown);
            if group["leader_node"] == leader { Ok(()) } else { Err(format!("node {leader} leads: {shown}")) }
        })
        .await;
    }
}

/// Waits until a node has neither a replica nor snapshots of the group. The files of the shared Raft log are
/// not checked.
async fn wait_until_removed(cluster: &Cluster, node: u64, group: u64) {
    wait::until(&format!("node {node} has no data of the group"), || async {
        let status = cluster.status(node).await?;
        if status.replicas.iter().any(|replica| replica.group == group) {
            return Err("the node still has a replica".to_owned());
        }
        let snapshots = cluster.node(node).data_directory().join("snapshots");
        let directories = std::fs::read_dir(snapshots).map_err(|error| error.to_string())?;
        let names: Vec<String> = directories
            .filter_map(|entry| Some(entry.ok()?.file_name().to_string_lossy().into_owned()))
            .collect();
        match names.iter().find(|name| name.trim_start_matches('0') == group.to_string()) {
            Some(name) => Err(format!("the snapshots still exist: {name}")),
            None => Ok(()),
        }
    })
    .await;
}

async fn group_id(cluster: &Cluster) -> u64 {
    cluster.replica(1, "group").await.expect("a replica").group
}

async fn check_node_joins_as_voter(plugin: &str) {
    let mut cluster = group_on_three_of_four_nodes(plugin).await;
    let report = run_members_command(&cluster, &["add", "test/group", "--node", "4"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [1, 2, 3, 4], "{report}");
    assert_eq!(report["change"], Value::Null, "{report}");
    write(&cluster, plugin, 4).await;
    cluster.assert_replicas_converge("group").await;
    // With node 1 down, the new member is one of the three voters that a majority of four needs.
    cluster.node_mut(1).kill();
    write(&cluster, plugin, 5).await;
    assert_has_write(&cluster, plugin, 5).await;
    cluster.node_mut(1).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("group").await;
}

#[tokio::test]
async fn node_joins_group_running_memory_machine_as_voter() {
    check_node_joins_as_voter("counter").await;
}

#[tokio::test]
async fn node_joins_group_running_store_machine_as_voter() {
    check_node_joins_as_voter("kv").await;
}

async fn learner_catches_up_and_is_promoted_to_voter(cluster: &Cluster) {
    create_on_three_nodes(cluster, "counter").await;
    let report = run_members_command(cluster, &["add", "test/group", "--node", "4", "--learner"]).json();
    assert_eq!(
        (nodes_with_role(&report, "voter"), nodes_with_role(&report, "learner")),
        (vec![1, 2, 3], vec![4])
    );
    cluster.assert_replicas_converge("group").await;
    assert_eq!(cluster.replica(4, "group").await.expect("a replica").role(), ReplicaRole::Learner);
    // Adding the learner again changes nothing, and `add` cannot change its role.
    let again = run_members_command(cluster, &["add", "test/group", "--node", "4", "--learner"]).json();
    assert_eq!(
        (member_placements(&again), &again["change"]),
        (member_placements(&report), &Value::Null),
        "{again}"
    );
    assert_eq!(
        error_reason(&run_members_command(cluster, &["add", "test/group", "--node", "4"])),
        "INVALID_ARGUMENT"
    );
    let report = run_members_command(cluster, &["promote", "test/group", "--node", "4"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [1, 2, 3, 4]);
    cluster.transfer_leadership("group", 4).await;
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
}

fn list_members(cluster: &Cluster) -> Value {
    run_members_command(cluster, &["list", "test/group"]).json()
}

async fn removed_replica_is_destroyed_and_readded_with_new_id(cluster: &Cluster) {
    create_on_three_nodes(cluster, "kv").await;
    let group = group_id(cluster).await;
    let output = cluster.quorate(&["group", "snapshot", "test/group"]);
    assert_eq!(output.code, 0, "{output:?}");
    for node in [3, 1] {
        let before = cluster.replica(node, "group").await.expect("a replica").replica;
        // Make the node the leader first, so that the test covers the removal of a leader.
        cluster.transfer_leadership("group", node).await;
        let report =
            run_members_command(cluster, &["remove", "test/group", "--node", &node.to_string()]).json();
        assert_eq!(nodes_with_role(&report, "voter").len(), 2, "{report}");
        wait_until_removed(cluster, node, group).await;
        write(cluster, "kv", 4).await;
        let report = run_members_command(cluster, &["add", "test/group", "--node", &node.to_string()]).json();
        assert_eq!(nodes_with_role(&report, "voter"), [1, 2, 3], "{report}");
        cluster.assert_replicas_converge_on("group", &[1, 2, 3]).await;
        let after = cluster.replica(node, "group").await.expect("a replica").replica;
        assert!(after > before, "{after} and {before}");
    }
    assert_has_write(cluster, "kv", 4).await;
}

async fn check_voter_replacement(cluster: &Cluster, plugin: &str, voters: &str, expected_voters: &[u64]) {
    create_on_three_nodes(cluster, plugin).await;
    let group = group_id(cluster).await;
    let report = run_members_command(cluster, &["set", "test/group", "--voters", voters]).json();
    assert_eq!(nodes_with_role(&report, "voter"), expected_voters, "{report}");
    write(cluster, plugin, 4).await;
    assert_has_write(cluster, plugin, 4).await;
    cluster.assert_replicas_converge_on("group", expected_voters).await;
    for node in (1..=4).filter(|node| !expected_voters.contains(node)) {
        wait_until_removed(cluster, node, group).await;
    }
}

async fn one_voter_is_replaced_in_single_change(cluster: &Cluster) {
    check_voter_replacement(cluster, "counter", "2,3,4", &[2, 3, 4]).await;
}

async fn a_whole_group_moves_to_another_node(cluster: &Cluster) {
    check_voter_replacement(cluster, "kv", "4", &[4]).await;
}

#[tokio::test]
async fn member_change_survives_leader_kills_and_down_node() {
    let mut cluster = group_on_three_of_four_nodes("counter").await;
    cluster.node_mut(4).kill();
    let accepted = run_members_command(&cluster, &["add", "test/group", "--node", "4", "--no-wait"]).json();
    assert_eq!(accepted["under_way"], true, "{accepted}");
    wait::until("the change waits for the node that is down", || async {
        let report = list_members(&cluster);
        let waits_for = report["change"]["waits_for"].as_str().unwrap_or_default();
        if waits_for.contains("node 4") { Ok(()) } else { Err(report.to_string()) }
    })
    .await;
    // The command times out instead of waiting forever.
    let short_timeout_add = ["group", "members", "add", "test/group", "--node", "4,3", "--timeout", "1s"];
    wait::until("a command that times out reports that the change continues", async || {
        let output = cluster.quorate(&short_timeout_add);
        assert_ne!(output.code, 0, "{output:?}");
        if output.stderr.contains("MEMBERS_CHANGING") {
            return Ok(());
        }
        // The timeout also applies to each request, so one of them may expire first.
        let timeouts = ["DEADLINE_EXCEEDED", "NOT_LEADER", "NO_QUORUM", "OUTCOME_UNKNOWN", "UNREACHABLE"];
        assert!(timeouts.iter().any(|reason| output.stderr.contains(reason)), "{output:?}");
        Err(output.stderr)
    })
    .await;
    // Kill and restart the leader twice while the change is pending.
    for _ in 0..2 {
        let leader = cluster.leader("group").await;
        cluster.node_mut(leader).kill();
        cluster.node_mut(leader).start();
    }
    cluster.submit_reply("group", "add 1").await;
    cluster.node_mut(4).start();
    cluster.ready().await;
    wait::until("the change completes", || async {
        let report = list_members(&cluster);
        if report["change"].is_null() { Ok(()) } else { Err(report.to_string()) }
    })
    .await;
    assert_eq!(nodes_with_role(&list_members(&cluster), "voter"), [1, 2, 3, 4]);
    cluster.assert_replicas_converge("group").await;
}

#[tokio::test]
async fn stuck_member_change_can_be_reverted() {
    let mut cluster = group_on_three_of_four_nodes("counter").await;
    let group = group_id(&cluster).await;
    cluster.node_mut(4).kill();
    let accepted = run_members_command(&cluster, &["add", "test/group", "--node", "4", "--no-wait"]).json();
    assert_eq!(accepted["voters"], serde_json::json!([1, 2, 3, 4]), "{accepted}");
    let report = run_members_command(&cluster, &["remove", "test/group", "--node", "4"]).json();
    assert_eq!(
        (nodes_with_role(&report, "voter"), &report["change"]),
        (vec![1, 2, 3], &Value::Null),
        "{report}"
    );
    cluster.node_mut(4).start();
    cluster.ready().await;
    wait_until_removed(&cluster, 4, group).await;
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
}

#[tokio::test]
async fn invalid_member_changes_are_refused() {
    let mut cluster = group_on_three_of_four_nodes("counter").await;
    let refusal_reason = |arguments: &[&str]| error_reason(&run_members_command(&cluster, arguments));
    assert_eq!(refusal_reason(&["add", "test/group", "--node", "9"]), "NODE_NOT_FOUND");
    assert_eq!(refusal_reason(&["add", "test/none", "--node", "4"]), "GROUP_NOT_FOUND");
    assert_eq!(refusal_reason(&["remove", "test/group", "--node", "4"]), "MEMBER_NOT_FOUND");
    assert_eq!(refusal_reason(&["promote", "test/group", "--node", "4"]), "MEMBER_NOT_FOUND");
    assert_eq!(refusal_reason(&["remove", "test/group", "--node", "1,2,3"]), "INVALID_ARGUMENT");
    assert_eq!(refusal_reason(&["set", "test/group", "--voters", "1,1"]), "INVALID_ARGUMENT");
    cluster.node_mut(3).kill();
    for node in [1, 2, 4] {
        wait::until(&format!("node {node} sees node 3 as unreachable"), || async {
            let mut client = NodesClient::new(cluster.channel(node).await);
            let nodes =
                client.list(ListNodesRequest {}).await.map_err(|status| status.to_string())?.into_inner();
            if nodes.nodes.iter().any(|node| node.id == 3 && node.reachable) {
                return Err("node 3 is still reachable".to_owned());
            }
            Ok(())
        })
        .await;
    }
    let refusal_reason = |arguments: &[&str]| error_reason(&run_members_command(&cluster, arguments));
    assert_eq!(refusal_reason(&["remove", "test/group", "--node", "2"]), "NOT_ENOUGH_NODES");
    // The node that is down can be removed, because the quorum does not need its vote.
    let report = run_members_command(&cluster, &["remove", "test/group", "--node", "3"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [1, 2]);
    assert_eq!(list_members(&cluster)["change"], Value::Null);
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
    let group = group_id(&cluster).await;
    cluster.node_mut(3).start();
    cluster.ready().await;
    wait_until_removed(&cluster, 3, group).await;
}

async fn hibernating_group_is_shown_and_can_change_members(cluster: &Cluster) {
    create_on_three_nodes(cluster, "kv").await;
    wait::until("every replica hibernates, and is shown as hibernating", || async {
        for node in [1, 2, 3] {
            let replica = cluster.replica(node, "group").await?;
            if !replica.asleep {
                return Err(format!("{replica:?}"));
            }
        }
        let shown = cluster.quorate(&["group", "describe", "test/group"]);
        if shown.stdout.contains("hibernating") { Ok(()) } else { Err(format!("{shown:?}")) }
    })
    .await;
    let report = run_members_command(cluster, &["set", "test/group", "--voters", "2,3,4"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [2, 3, 4], "{report}");
    assert_has_write(cluster, "kv", 3).await;
}

#[tokio::test]
async fn hibernating_group_without_quorum_shows_no_leader_and_recovers() {
    let mut cluster = group_on_three_of_four_nodes("counter").await;
    wait::until("the group hibernates", || async {
        let replica = cluster.replica(1, "group").await?;
        if replica.asleep { Ok(()) } else { Err(format!("{replica:?}")) }
    })
    .await;
    let leader = cluster.leader("group").await;
    (1..=4).filter(|node| *node != leader).for_each(|node| cluster.node_mut(node).kill());
    wait::until("no leader is shown", || async {
        let listed = cluster.quorate(&["group", "list", "--output", "json"]).json();
        if listed["groups"][0]["leader_node"].is_null() { Ok(()) } else { Err(listed.to_string()) }
    })
    .await;
    for group in ["quorate/catalog", "test/group"] {
        let survivor = ["--survivors", &leader.to_string(), "--i-know-that-data-may-be-lost"];
        let output = cluster.quorate(&[&["group", "recover", group][..], &survivor].concat());
        assert_eq!(output.code, 0, "the first attempt succeeds: {output:?}");
    }
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
}
