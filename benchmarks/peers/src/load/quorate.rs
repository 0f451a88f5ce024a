//! Sends load to Quorate through its Rust client.

use super::{
    Dataset, KEYS, Operation,
    generator::{self, merge_tallies},
    tally::{Period, Tally},
};
use anyhow::{Result, ensure};
use quorate_client::{Client, ClientConfig, Consistency, Outcome, Submission};
use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
    task::JoinSet,
};

/// The deadline of a command, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The limit on a pipeline's bytes in flight, set so high that no workload reaches it.
const PIPELINE_BYTES_MAX: usize = 256 << 20;
/// Commands in flight during a bulk load.
const BULK_IN_FLIGHT: usize = 1_000;
/// The maximum staleness of a bounded read.
const STALENESS_MAX: Duration = Duration::from_secs(1);

/// Returns the name of the benchmark group with this index.
pub(crate) fn group(number: usize) -> String {
    format!("peers/pairs-{number}")
}

#[derive(Clone)]
pub(super) struct Store {
    /// Each client has its own connection to each node.
    clients: Arc<[Client]>,
    groups: Arc<[String]>,
    dataset: Dataset,
}

impl Store {
    pub(super) fn new(
        addresses: &[&str],
        connections: usize,
        groups: usize,
        dataset: Dataset,
    ) -> Result<Self> {
        let config = ClientConfig {
            deadline: DEADLINE,
            pipeline_bytes_max: PIPELINE_BYTES_MAX,
            ..ClientConfig::default()
        };
        let clients: Result<Vec<_>, _> =
            (0..connections.max(1)).map(|_| Client::lazy(addresses, config)).collect();
        let groups: Vec<String> = (0..groups.max(1)).map(group).collect();
        Ok(Self { clients: clients?.into(), groups: groups.into(), dataset })
    }

    /// Runs one group's share of a pipelined workload, with `puts` commands in flight.
    async fn run_group_pipeline(self, group: usize, puts: usize, period: Period) -> Tally {
        let client = &self.clients[group % self.clients.len()];
        let client = client.with_config(ClientConfig { pipeline_commands_max: puts, ..*client.config() });
        let (sender, submissions) = unbounded_channel();
        let tally_task = tokio::spawn(tally(submissions, period));
        let mut pipeline = client.pipeline(&self.groups[group]);
        let keys = (group..KEYS).step_by(self.groups.len()).cycle();
        for key in keys {
            let enqueued = pipeline.submit(self.dataset.put_command(key)).await;
            let start = Instant::now();
            if start >= period.end {
                break;
            }
            match enqueued {
                Ok(submission) => sender.send((start, submission)).expect("the receiver outlives the sender"),
                // A pipeline ends at its first failed command, so open a new one.
                Err(_) => pipeline = client.pipeline(&self.groups[group]),
            }
        }
        drop(sender);
        pipeline.finish().await;
        tally_task.await.expect("counting does not panic")
    }
}

/// Pipelines the commands to the first group. Fails unless all of them succeed.
pub(crate) async fn submit_all(client: &Client, commands: impl Iterator<Item = Vec<u8>>) -> Result<()> {
    let client =
        client.with_config(ClientConfig { pipeline_commands_max: BULK_IN_FLIGHT, ..*client.config() });
    let (mut pipeline, mut in_flight) = (client.pipeline(&group(0)), VecDeque::new());
    let mut commands = commands.fuse();
    loop {
        for command in commands.by_ref().take(BULK_IN_FLIGHT - in_flight.len()) {
            in_flight.push_back(pipeline.submit(command).await?);
        }
        let Some(oldest) = in_flight.pop_front() else { break };
        let outcome = oldest.await?.outcome;
        ensure!(is_reply(&outcome), "a put failed: {outcome:?}");
    }
    pipeline.finish().await;
    Ok(())
}

/// Awaits a pipeline's submissions in order, and records their latencies.
async fn tally(mut submissions: UnboundedReceiver<(Instant, Submission)>, period: Period) -> Tally {
    let mut tally = Tally::new(period);
    while let Some((start, submission)) = submissions.recv().await {
        let succeeded = submission.await.is_ok_and(|submitted| is_reply(&submitted.outcome));
        tally.record(start, Instant::now(), succeeded);
    }
    tally
}

fn is_reply(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Reply(_))
}

impl generator::Store for Store {
    async fn execute(&self, caller: usize, operation: Operation, key: usize) -> bool {
        let (client, group) =
            (&self.clients[caller % self.clients.len()], &self.groups[key % self.groups.len()]);
        let key = self.dataset.key_number(key);
        let routed = self.dataset.ranges.map(|_| client.group(group).for_key(format!("key-{key}")));
        let consistency = match operation {
            Operation::Put => {
                let command = self.dataset.put_command(key);
                let submitted = match &routed {
                    Some(range) => range.submit_at_most_once(command).await,
                    None => client.submit(group, command).await,
                };
                return submitted.is_ok_and(|submitted| is_reply(&submitted.outcome));
            }
            Operation::Linearizable | Operation::Mixed(_) => Consistency::Linearizable,
            Operation::Lease => Consistency::Lease,
            Operation::Bounded => Consistency::Bounded { max_staleness: STALENESS_MAX },
            Operation::Local => Consistency::Local,
        };
        let request = format!("get key-{key}");
        let read = match &routed {
            Some(range) => range.query(request, consistency).await,
            None => client.query(group, request, consistency).await,
        };
        read.is_ok_and(|queried| is_reply(&queried.outcome))
    }

    fn dataset(&self) -> Dataset {
        self.dataset
    }

    async fn pipeline(&self, puts: usize, period: Period) -> Tally {
        let groups = self.groups.len().min(puts);
        let mut running = JoinSet::new();
        for group in 0..groups {
            running.spawn(self.clone().run_group_pipeline(group, puts / groups, period));
        }
        merge_tallies(running, period).await
    }
}
