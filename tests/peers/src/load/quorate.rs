//! Quorate by its own client.

use super::{
    KEYS, Operation,
    generator::{self, sum},
    tally::{Period, Tally},
};
use anyhow::Result;
use quorate_client::{Client, ClientConfig, Consistency, Outcome, Submission};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
    task::JoinSet,
};

/// How long a client tries one command.
const DEADLINE: Duration = Duration::from_secs(60);
/// Bytes of a pipeline on their way: more than any load here has.
const PIPELINE_BYTES_MAX: usize = 256 << 20;
/// How old what a bounded read sees may be.
const STALENESS: Duration = Duration::from_secs(1);

/// The name of a group.
pub(crate) fn group(number: usize) -> String {
    format!("peers/pairs-{number}")
}

#[derive(Clone)]
pub(super) struct Store {
    /// Each has a connection of its own to each node.
    clients: Arc<[Client]>,
    groups: Arc<[String]>,
    value: Arc<str>,
}

impl Store {
    pub(super) fn new(addresses: &[&str], connections: usize, groups: usize, value: &str) -> Result<Self> {
        let config = ClientConfig {
            deadline: DEADLINE,
            pipeline_bytes_max: PIPELINE_BYTES_MAX,
            ..ClientConfig::default()
        };
        let clients: Result<Vec<_>, _> =
            (0..connections.max(1)).map(|_| Client::lazy(addresses, config)).collect();
        let groups: Vec<String> = (0..groups.max(1)).map(group).collect();
        Ok(Self { clients: clients?.into(), groups: groups.into(), value: value.into() })
    }

    fn put(&self, key: usize) -> String {
        // In one piece of memory, as the other systems get their values.
        ["put key-", &key.to_string(), " ", &self.value].concat()
    }

    /// One group's part of the pipeline.
    async fn pipe(self, group: usize, puts: usize, period: Period) -> Tally {
        let client = &self.clients[group % self.clients.len()];
        let client = client.with_config(ClientConfig { pipeline_commands_max: puts, ..*client.config() });
        let (sent, answers) = unbounded_channel();
        let answered = tokio::spawn(tally(answers, period));
        let mut pipeline = client.pipeline(&self.groups[group]);
        let of_group = (group..KEYS).step_by(self.groups.len()).cycle();
        for key in of_group {
            let given = pipeline.submit(self.put(key)).await;
            let begun = Instant::now();
            if begun >= period.end {
                break;
            }
            match given {
                Ok(submission) => sent.send((begun, submission)).expect("it is read to the end"),
                // It ends with the first command that fails.
                Err(_) => pipeline = client.pipeline(&self.groups[group]),
            }
        }
        drop(sent);
        pipeline.finish().await;
        answered.await.expect("counting does not panic")
    }
}

/// Counts the answers of a pipeline, which come in order.
async fn tally(mut answers: UnboundedReceiver<(Instant, Submission)>, period: Period) -> Tally {
    let mut tally = Tally::new(period);
    while let Some((begun, submission)) = answers.recv().await {
        let done = submission.await.is_ok_and(|submitted| is_reply(&submitted.outcome));
        tally.note(begun, Instant::now(), done);
    }
    tally
}

fn is_reply(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Reply(_))
}

impl generator::Store for Store {
    async fn ask(&self, caller: usize, operation: Operation, key: usize) -> bool {
        let (client, group) =
            (&self.clients[caller % self.clients.len()], &self.groups[key % self.groups.len()]);
        let consistency = match operation {
            Operation::Put => {
                let submitted = client.submit(group, self.put(key)).await;
                return submitted.is_ok_and(|submitted| is_reply(&submitted.outcome));
            }
            Operation::Linearizable => Consistency::Linearizable,
            Operation::Lease => Consistency::Lease,
            Operation::Bounded => Consistency::Bounded { max_staleness: STALENESS },
            Operation::Local => Consistency::Local,
        };
        let read = client.query(group, format!("get key-{key}"), consistency).await;
        read.is_ok_and(|queried| is_reply(&queried.outcome))
    }

    async fn pipeline(&self, puts: usize, period: Period) -> Tally {
        let groups = self.groups.len().min(puts);
        let mut running = JoinSet::new();
        for group in 0..groups {
            running.spawn(self.clone().pipe(group, puts / groups, period));
        }
        sum(running, period).await
    }
}
