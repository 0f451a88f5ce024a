//! Measures the effect of losing a node or a zone under load.

use super::{
    Arguments, Goals,
    fleet::{DEAD_AFTER, Fleet, SPARE},
};
use crate::figures::{line, ratio};
use futures::future::join_all;
use quorate_client::Group;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::time::sleep;

pub(super) const ZONES: [&str; 3] = ["a", "b", "c"];
/// The node that is killed and replaced. It is in the spare node's zone.
const REPLACED: u64 = SPARE - ZONES.len() as u64;
/// The time for elections after a zone has failed.
const FAILOVER: Duration = Duration::from_secs(5);

fn zone(node: u64) -> u64 {
    (node - 1) % ZONES.len() as u64
}

/// Whether a group has a member in every zone without the replaced node.
fn is_whole(group: &Group) -> bool {
    let nodes = group.members.iter().map(|member| member.node).filter(|node| *node != REPLACED);
    nodes.map(zone).collect::<BTreeSet<_>>().len() == ZONES.len()
}

pub(super) async fn replace_node(fleet: &mut Fleet, arguments: &Arguments, goals: &mut Goals) {
    line(&format!(
        "Replacing one of six nodes, with {} groups and {} commands/s",
        arguments.groups, arguments.rate
    ));
    let affected = fleet.groups().await.iter().filter(|group| !is_whole(group)).count();
    let load = fleet.load("repair").await;
    let began = Instant::now();
    // Polls as during the repair, so that both periods include that cost.
    fleet.until(|_| began.elapsed().as_secs() >= arguments.seconds).await;
    let killed = Instant::now();
    fleet.cluster.node_mut(REPLACED).kill();
    fleet.cluster.node_mut(SPARE).start();
    fleet
        .until(|plan| {
            plan.nodes.iter().any(|node| node.id == REPLACED && node.replicas == 0)
                && plan.moves.iter().all(|moving| moving.from_node != REPLACED)
        })
        .await;
    let (dead, ended) = (killed + DEAD_AFTER, Instant::now());
    let samples = load.finish(goals).await;
    line(&format!(
        "  {affected} groups were affected; the repair ran for {:.1} s after dead_after",
        (ended - dead).as_secs_f64()
    ));
    goals.none(
        "groups that are not fully repaired",
        fleet.groups().await.iter().filter(|group| !is_whole(group)).count(),
    );
    let before = samples.report("before the failure", began..killed);
    let during = samples.report("during the repair", dead..ended);
    samples.report("from the failure on, with its elections", killed..ended);
    goals.at_most("p99 during the repair, relative to before", ratio(during, before), 2.0, 2);
}

pub(super) async fn kill_zone(fleet: &mut Fleet, goals: &mut Goals) {
    line("Killing the zone of the catalog's leader");
    let load = fleet.load("zone").await;
    let driver = fleet.client.placement_plan().await.expect("a plan").driver_node;
    let killed = Instant::now();
    for id in (1..=SPARE).filter(|id| zone(*id) == zone(driver)) {
        if fleet.cluster.node(id).is_running() {
            fleet.cluster.node_mut(id).kill();
        }
    }
    sleep(FAILOVER + fleet.round()).await;
    load.finish(goals).await.report("from the failure on", killed..Instant::now());
    let probes = join_all(fleet.names.iter().map(|name| fleet.client.submit(name, "put probe 1"))).await;
    goals.none("groups that cannot commit a command", probes.iter().filter(|probe| probe.is_err()).count());
    goals.require(
        "the driver runs in another zone",
        fleet.until(|plan| zone(plan.driver_node) != zone(driver)).await,
    );
}
