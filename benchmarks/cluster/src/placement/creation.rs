//! Measures the creation of many groups, as `bench density` does, and the cost of the nodes' reports to the
//! placement driver once the groups hibernate.

use super::{Arguments, Goals};
use crate::{
    density,
    figures::{log_progress, milliseconds, print_line, ratio},
    groups, process,
};
use quorate_client::ClientConfig;
use quorate_cluster::Settings;
use quorate_end_to_end::{Cluster, Node, binary};
use std::{
    path::Path,
    time::{Duration, Instant},
};
use tokio::time::sleep;

const DEADLINE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between counts of the replicas that are not hibernating. A woken group stays awake at least
/// this long, so the counts miss none.
const WINDOW: Duration = Duration::from_secs(10);

struct Measurement {
    creation: Duration,
    /// The CPU usage of the busiest idle node.
    idle_cores: f64,
    /// The largest number of replicas that were not hibernating on a node, at the end of any `WINDOW`.
    awake: usize,
}

pub(super) async fn run(arguments: &Arguments, goals: &mut Goals) {
    print_line(&format!("Creating {} groups on three nodes", arguments.idle_groups));
    let measured = measure(arguments, &binary()).await;
    goals.require_at_most("seconds until the last response", measured.creation.as_secs_f64(), 30.0, 1);
    goals.require_zero("replicas awake on an idle node", measured.awake);
    let Some(binary) = &arguments.baseline else {
        return print_line("  pass --baseline to measure the additional idle cost");
    };
    print_line("The same measurement with the baseline binary");
    let baseline = measure(arguments, binary).await;
    print_line(&format!("  creation takes {:.1} times as long", ratio(baseline.creation, measured.creation)));
    goals.require_zero("replicas awake on an idle node", baseline.awake);
    goals.require_at_most(
        "cores of the busiest idle node above the baseline's",
        measured.idle_cores - baseline.idle_cores,
        0.01,
        4,
    );
}

async fn measure(arguments: &Arguments, binary: &Path) -> Measurement {
    let settings = Settings { placement_acts: true, ..Settings::default() };
    let cluster = Cluster::start_binary(binary, settings).await;
    cluster.upload("kv").await;
    cluster.create("first", "kv").await;
    cluster.submit_reply("first", "put key value").await;
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = quorate_client::Client::lazy(cluster.addresses(), config).expect("addresses");
    let cpu = || cluster.nodes().iter().filter_map(Node::process).map(process::cpu_time).collect::<Vec<_>>();

    let count = arguments.idle_groups;
    let (start, used, stolen) = (Instant::now(), cpu().iter().sum::<Duration>(), process::stolen_time());
    groups::create(&client, "test/kv@1", (0..count).map(|number| format!("test/idle-{number}"))).await;
    let creation = start.elapsed();
    print_line(&format!(
        "  {:.1} s, {:.2} ms of CPU per group on all nodes, {:.2} cores of CPU steal",
        creation.as_secs_f64(),
        milliseconds((cpu().iter().sum::<Duration>() - used) / count),
        ratio(process::stolen_time() - stolen, creation)
    ));

    log_progress("waiting until all groups hibernate");
    let count_awake = async || count as usize - density::counts(&client, &cluster).await.hibernating;
    let deadline = Instant::now() + Duration::from_secs(arguments.timeout);
    while count_awake().await > 0 && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
    let total = Duration::from_secs(arguments.seconds);
    let (mut cores, mut awake, mut left) = (vec![0.0; cluster.nodes().len()], 0, total);
    while !left.is_zero() {
        let before = cpu();
        sleep(left.min(WINDOW)).await;
        for ((cores, after), before) in cores.iter_mut().zip(cpu()).zip(before) {
            *cores += ratio(after - before, total);
        }
        awake = awake.max(count_awake().await);
        left = left.saturating_sub(WINDOW);
    }
    print_line(&format!("  cores per idle node: {cores:.4?}"));
    Measurement { creation, idle_cores: cores.into_iter().fold(0.0, f64::max), awake }
}
