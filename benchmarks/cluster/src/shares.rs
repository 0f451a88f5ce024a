//! Measures whether two tenants that both saturate the nodes share them according to their weights,
//! regardless of how many groups each has.

use crate::figures::{format_spread, log_progress, print_line};
use clap::Args;
use quorate_client::{ChangeTenantRequest, Client, ClientConfig, CreateGroupRequest, GroupLimits, Quotas};
use quorate_end_to_end::Cluster;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{task::JoinSet, time::sleep};

/// The client's deadline for one command, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The time for both tenants to reach their full load.
const WARM_UP: Duration = Duration::from_secs(2);
/// The fuel that each command burns: about a millisecond of CPU time. For much longer commands, the node's
/// thread pool would start spare threads, and the weights would then hold only on average.
const FUEL: u64 = 1_000_000;
/// The default weight of a tenant.
const DEFAULT_WEIGHT: u32 = 100;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Groups of the first tenant
    #[arg(long, default_value_t = 64)]
    groups: usize,
    /// Groups of the second tenant
    #[arg(long, default_value_t = 16)]
    fewer_groups: usize,
    /// Concurrent callers per tenant, each waiting for its reply. Too few will not saturate the nodes
    #[arg(long, default_value_t = 256)]
    callers: usize,
    /// Weights of the second tenant, measured in sequence; the first tenant has weight 100
    #[arg(long, value_delimiter = ',', default_values_t = [100, 300])]
    weights: Vec<u32>,
    /// Number of rounds for each weight
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 10)]
    seconds: u64,
}

pub(crate) async fn run(arguments: &Arguments) {
    let cluster = Cluster::start().await;
    cluster.upload("faulty").await;
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::connect_with(cluster.addresses(), config).await.expect("the client connects");
    let completed =
        [("first", arguments.groups), ("second", arguments.fewer_groups)].map(|(tenant, groups)| {
            let completed = Arc::<AtomicU64>::default();
            (tenant, groups, completed)
        });
    let mut callers = JoinSet::new();
    for (tenant, groups, completed) in &completed {
        client.create_tenant(tenant).await.expect("the tenant is created");
        for number in 0..*groups {
            let group = format!("{tenant}/{number}");
            let limits = GroupLimits { fuel_per_command: Some(FUEL), ..GroupLimits::default() };
            let request = CreateGroupRequest {
                name: group.clone(),
                plugin: "test/faulty@1".to_owned(),
                limits: Some(limits),
                ..CreateGroupRequest::default()
            };
            client.create_group(request).await.expect("the group is created");
            for _ in 0..arguments.callers.div_ceil(*groups) {
                callers.spawn(burn(client.clone(), group.clone(), completed.clone()));
            }
        }
    }
    print_line("the second tenant's fuel usage relative to its fair share; median (min to max):");
    for weight in &arguments.weights {
        log_progress(&format!("weights {DEFAULT_WEIGHT} and {weight}, {} rounds", arguments.rounds));
        let quotas = Quotas { weight: Some(*weight), ..Quotas::default() };
        let request = ChangeTenantRequest {
            name: "second".to_owned(),
            quotas: Some(quotas),
            ..ChangeTenantRequest::default()
        };
        client.change_tenant(request).await.expect("the tenant exists");
        sleep(WARM_UP).await;
        let fair_share = f64::from(*weight) / f64::from(DEFAULT_WEIGHT + weight);
        let mut relative_shares = Vec::new();
        for _ in 0..arguments.rounds.max(1) {
            let before =
                [&completed[0].2, &completed[1].2].map(|completed| completed.load(Ordering::Relaxed));
            sleep(Duration::from_secs(arguments.seconds.max(1))).await;
            let [first, second] =
                [0, 1].map(|index| (completed[index].2.load(Ordering::Relaxed) - before[index]) as f64);
            relative_shares.push(second / (first + second).max(1.0) / fair_share);
        }
        print_line(&format!(
            "  weights {DEFAULT_WEIGHT} and {weight}: {} (goal: 0.9 to 1.1)",
            format_spread(&relative_shares, 2)
        ));
    }
    callers.shutdown().await;
}

/// Submits commands that use up their whole fuel budget, in a loop, and counts them in `completed`.
async fn burn(client: Client, group: String, completed: Arc<AtomicU64>) {
    loop {
        // The command traps by design, which is an outcome and not an error.
        if client.submit(&group, "spin").await.is_ok() {
            completed.fetch_add(1, Ordering::Relaxed);
        }
    }
}
