//! A tenant without quotas, whose groups keep themselves busy with timers or messages.

use crate::groups;
use futures::future::join_all;
use quorate_client::{Client, ClientConfig, Consistency, Outcome};
use quorate_end_to_end::{Cluster, careless::call, component, wait::WAIT_TIMEOUT};
use serde_json::json;
use std::{fs, time::Instant};

const PLUGIN: &str = "busy/careless@1";
const LOOPS_PER_GROUP: u32 = 250;

pub(super) struct CarelessTenant {
    client: Client,
    groups: Vec<String>,
    /// The time at which all loops had started, and their runs until then.
    started: (Instant, u64),
}

impl CarelessTenant {
    pub(super) async fn start(cluster: &Cluster, count: usize, uses_messages: bool) -> Self {
        let config = ClientConfig { deadline: WAIT_TIMEOUT, ..ClientConfig::default() };
        let client = cluster.client(config).expect("valid addresses");
        let plugin = fs::read(component("careless")).expect("the component can be read");
        client.upload_plugin(PLUGIN, plugin, |_| {}).await.expect("the plugin is published");
        let groups: Vec<_> = (0..count).map(|number| format!("busy/loops-{number}")).collect();
        groups::create(&client, PLUGIN, groups.clone()).await;
        join_all(groups.iter().map(async |group| {
            let via = group.strip_prefix("busy/").filter(|_| uses_messages);
            let command = call("start", &json!({"count": LOOPS_PER_GROUP, "task": {"via": via}}));
            let outcome = client.group(group).submit(command).await.expect("it is applied").outcome;
            assert!(matches!(outcome, Outcome::Reply(_)), "{outcome:?}");
        }))
        .await;
        let runs = total_runs(&client, &groups).await;
        Self { client, groups, started: (Instant::now(), runs) }
    }

    /// Deletes the groups, and returns the number of their runs with a description.
    pub(super) async fn stop(self) -> (u64, String) {
        let Self { client, groups, started: (started, runs_before) } = self;
        let runs = total_runs(&client, &groups).await - runs_before;
        let rate = runs as f64 / started.elapsed().as_secs_f64();
        join_all(groups.iter().map(async |group| client.purge_group(group).await.expect("it is deleted")))
            .await;
        (runs, format!("careless tenant: {rate:.0} runs per second in {} groups", groups.len()))
    }
}

async fn total_runs(client: &Client, groups: &[String]) -> u64 {
    let counts = join_all(groups.iter().map(async |group| {
        let answer =
            client.query(group, call("get", &json!({"name": "runs"})), Consistency::Linearizable).await;
        match answer.expect("an answer").outcome {
            Outcome::Reply(count) => serde_json::from_slice::<u64>(&count).expect("a number"),
            outcome => panic!("expected a reply: {outcome:?}"),
        }
    }));
    counts.await.into_iter().sum()
}
