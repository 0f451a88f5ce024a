//! Runs workloads that continually create and remove data in a long-lived group, so that tests can check that
//! nothing accumulates.

use crate::{Cluster, Settings};
use quorate_client::{Client, ClientConfig, Outcome};
use quorate_proto::v1::GroupLimits;
use std::{fs, io, path::Path, time::Duration};
use tokio::task::JoinSet;

/// How long a client retries one command.
const COMMAND_DEADLINE: Duration = Duration::from_secs(60);
/// The number of sessions that clients use concurrently.
const CONCURRENT_SESSIONS: usize = 128;
/// The number of workload iterations (rounds) whose commands are pipelined together. A batch is sent in
/// phases, because later commands need the lock tokens or message receipts from earlier replies.
const ROUNDS_PER_BATCH: usize = 500;
/// One in this many sessions is abandoned without being closed.
const ABANDONED_ONE_IN: u64 = 10;
/// The timeout of an abandoned session, which is the shortest that the server allows.
const ABANDONED_SESSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The file name suffixes of write-ahead files and log segments.
const WRITE_AHEAD_SUFFIXES: [&str; 2] = [".log", ".segment"];

/// The kind of workload that the group runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChurnKind {
    /// Messages are enqueued, delivered and acknowledged.
    Queue,
    /// Locks are acquired and released, and as many others are acquired and left to expire.
    Lock,
    /// Sessions are opened, used once, and then closed or left to expire.
    Sessions,
}

/// A single node with one group that runs a `ChurnKind` workload.
#[derive(Debug)]
pub struct ChurnWorkload {
    kind: ChurnKind,
    cluster: Cluster,
    client: Client,
    rounds: u64,
}

impl ChurnWorkload {
    /// Starts the node with `configuration` appended to its configuration file, and creates the group.
    ///
    /// # Panics
    /// If either step fails.
    pub async fn start(kind: ChurnKind, configuration: &str) -> Self {
        let configuration = configuration.to_owned();
        let settings = Settings { nodes: 1, configuration, ..Settings::default() };
        let cluster = Cluster::start_with(settings).await;
        let plugin = match kind {
            ChurnKind::Queue => "queue",
            ChurnKind::Lock => "lock",
            ChurnKind::Sessions => "kv",
        };
        cluster.upload(plugin).await;
        // Abandoned sessions pile up on a machine that opens sessions quickly, so the limit is raised.
        let limits = GroupLimits { sessions_max: Some(65_536), ..GroupLimits::default() };
        cluster.create_with("long", plugin, limits).await;
        let config = ClientConfig { deadline: COMMAND_DEADLINE, ..ClientConfig::default() };
        let client = Client::lazy(cluster.addresses(), config).expect("addresses");
        Self { kind, cluster, client, rounds: 0 }
    }

    /// Returns the number of rounds run so far.
    #[must_use]
    pub fn rounds(&self) -> u64 {
        self.rounds
    }

    /// Runs `rounds` more rounds of the workload.
    ///
    /// # Panics
    /// If a command is not applied.
    pub async fn run_rounds(&mut self, rounds: u64) {
        let numbers: Vec<u64> = (self.rounds + 1..=self.rounds + rounds).collect();
        self.rounds += rounds;
        match self.kind {
            ChurnKind::Queue => {
                for batch in numbers.chunks(ROUNDS_PER_BATCH) {
                    self.submit(batch.iter().map(|_| "enqueue jobs work".to_owned())).await;
                    let delivered = self.submit(batch.iter().map(|_| "dequeue jobs 600000".to_owned())).await;
                    self.submit(delivered.iter().map(|reply| format!("ack jobs {} {}", reply[0], reply[1])))
                        .await;
                }
            }
            ChurnKind::Lock => {
                for batch in numbers.chunks(ROUNDS_PER_BATCH) {
                    let doors = 0..batch.len();
                    let held =
                        self.submit(doors.clone().map(|door| format!("acquire door-{door} me 60000"))).await;
                    self.submit(doors.map(|door| format!("release door-{door} {}", held[door][1]))).await;
                    self.submit(batch.iter().map(|number| format!("acquire left-{number} me 10"))).await;
                }
            }
            ChurnKind::Sessions => self.use_sessions(rounds).await,
        }
    }

    /// Pipelines commands in order, and returns the words of each reply.
    async fn submit(&self, commands: impl Iterator<Item = String>) -> Vec<Vec<String>> {
        let mut pipeline = self.client.pipeline("test/long");
        let mut answers = Vec::new();
        for command in commands {
            answers.push(pipeline.submit(command).await.expect("the pipeline is open"));
        }
        pipeline.finish().await;
        let mut replies = Vec::new();
        for answer in answers {
            let outcome = answer.await.expect("applied").outcome;
            let Outcome::Reply(reply) = outcome else { panic!("{outcome:?}") };
            replies.push(String::from_utf8_lossy(&reply).split(' ').map(str::to_owned).collect());
        }
        replies
    }

    async fn use_sessions(&self, rounds: u64) {
        let mut tasks = JoinSet::new();
        for number in 0..CONCURRENT_SESSIONS as u64 {
            let client = self.client.clone();
            tasks.spawn(async move {
                for round in (number..rounds).step_by(CONCURRENT_SESSIONS) {
                    let abandoned = round.is_multiple_of(ABANDONED_ONE_IN);
                    let timeout = if abandoned { ABANDONED_SESSION_TIMEOUT } else { COMMAND_DEADLINE };
                    let session = client.open_session("test/long", timeout).await.expect("the session opens");
                    match session.submit("allocate used 1").await {
                        // On a busy machine, the session may expire before its first command.
                        Err(error) if abandoned && error.reason == "SESSION_EXPIRED" => {}
                        submitted => drop(submitted.expect("applied")),
                    }
                    if !abandoned {
                        session.close().await.expect("closed");
                    }
                }
            });
        }
        while let Some(result) = tasks.join_next().await {
            result.expect("no client panics");
        }
    }

    /// Restarts the node, which makes its databases flush their write-ahead files into tables.
    pub async fn restart(&mut self) {
        self.cluster.node_mut(1).terminate();
        self.cluster.node_mut(1).start();
        self.cluster.ready().await;
    }

    /// Returns the size of the node's data directory without write-ahead files and segments, which take
    /// several MiB however little is stored.
    ///
    /// # Panics
    /// If the directory cannot be read.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        bytes_in(&self.cluster.node(1).data_directory(), &|name| {
            !WRITE_AHEAD_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
        })
        .expect("the data directory is readable")
    }

    /// Returns the node's process ID.
    ///
    /// # Panics
    /// If the node has exited.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.cluster.node(1).process().expect("the node is running")
    }

    /// Returns the total size of the node's data directory.
    ///
    /// # Panics
    /// If the directory cannot be read.
    #[must_use]
    pub fn directory_bytes(&self) -> u64 {
        bytes_in(&self.cluster.node(1).data_directory(), &|_| true).expect("the data directory is readable")
    }
}

/// Returns the total size of the files under `directory` whose names `filter` accepts. Files that disappear
/// during the scan count as empty.
fn bytes_in(directory: &Path, filter: &dyn Fn(&str) -> bool) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let size = match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path(), filter),
            _ if !filter(&entry.file_name().to_string_lossy()) => Ok(0),
            metadata => metadata.map(|metadata| metadata.len()),
        };
        bytes += size.unwrap_or(0);
    }
    Ok(bytes)
}
