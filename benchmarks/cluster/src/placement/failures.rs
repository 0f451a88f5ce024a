//! Measures the effect of losing a node or a zone under load.

use super::{
    Arguments, Goals,
    fleet::{DEAD_AFTER, Fleet, SPARE_NODE},
};
use crate::figures::{print_line, ratio};
use futures::future::join_all;
use quorate_client::Group;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::time::sleep;

pub(super) const ZONES: [&str; 3] = ["a", "b", "c"];
/// The node that is killed and replaced. It is in the spare node's zone.
const REPLACED_NODE: u64 = SPARE_NODE - ZONES.len() as u64;
/// The time for elections after a zone has failed.
const FAILOVER_TIME: Duration = Duration::from_secs(5);

fn zone(node: u64) -> u64 {
    (node - 1) % ZONES.len() as u64
}

/// Whether a group has a member in every zone without the replaced node.
fn is_repaired(group: &Group) -> bool {
    let nodes = group.members.iter().map(|member| member.node).filter(|node| *node != REPLACED_NODE);
    nodes.map(zone).collect::<BTreeSet<_>>().len() == ZONES.len()
}

pub(super) async fn replace_node(fleet: &mut Fleet, arguments: &Arguments, goals: &mut Goals) {
    print_line(&format!(
        "Replacing one of six nodes, with {} groups and {} commands/s",
        arguments.groups, arguments.rate
    ));
    let affected = fleet.groups().await.iter().filter(|group| !is_repaired(group)).count();
    let load = fleet.load("repair").await;
    let start = Instant::now();
    // Poll the placement plan as during the repair, so that both periods include the cost of polling.
    fleet.wait_for_plan(|_| start.elapsed().as_secs() >= arguments.seconds).await;
    let killed = Instant::now();
    fleet.cluster.node_mut(REPLACED_NODE).kill();
    fleet.cluster.node_mut(SPARE_NODE).start();
    fleet
        .wait_for_plan(|plan| {
            plan.nodes.iter().any(|node| node.id == REPLACED_NODE && node.replicas == 0)
                && plan.moves.iter().all(|moving| moving.from_node != REPLACED_NODE)
        })
        .await;
    let (dead, ended) = (killed + DEAD_AFTER, Instant::now());
    let samples = load.finish(goals).await;
    print_line(&format!(
        "  {affected} groups were affected; the repair ran for {:.1} s after dead_after",
        (ended - dead).as_secs_f64()
    ));
    goals.require_zero(
        "groups that are not fully repaired",
        fleet.groups().await.iter().filter(|group| !is_repaired(group)).count(),
    );
    let before = samples.report("before the failure", start..killed);
    let during = samples.report("during the repair", dead..ended);
    samples.report("from the failure on, with its elections", killed..ended);
    goals.require_at_most("p99 during the repair, relative to before", ratio(during, before), 2.0, 2);
}

pub(super) async fn kill_zone(fleet: &mut Fleet, goals: &mut Goals) {
    print_line("Killing the zone of the catalog's leader");
    let load = fleet.load("zone").await;
    let driver = fleet.client.placement_plan().await.expect("a plan").driver_node;
    let killed = Instant::now();
    for id in (1..=SPARE_NODE).filter(|id| zone(*id) == zone(driver)) {
        if fleet.cluster.node(id).is_running() {
            fleet.cluster.node_mut(id).kill();
        }
    }
    sleep(FAILOVER_TIME + fleet.round_duration()).await;
    load.finish(goals).await.report("from the failure on", killed..Instant::now());
    let probes = join_all(fleet.names.iter().map(|name| fleet.client.submit(name, "put probe 1"))).await;
    goals.require_zero(
        "groups that cannot commit a command",
        probes.iter().filter(|probe| probe.is_err()).count(),
    );
    goals.require(
        "the driver runs in another zone",
        fleet.wait_for_plan(|plan| zone(plan.driver_node) != zone(driver)).await,
    );
}
