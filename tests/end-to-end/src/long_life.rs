//! Groups that live long: what comes in at one end goes at the other, again and again, and nothing stays.

use crate::{Cluster, Settings};
use quorate_client::{Client, ClientConfig, Outcome};
use quorate_proto::v1::GroupLimits;
use std::{fs, io, path::Path, time::Duration};
use tokio::task::JoinSet;

/// How long a client tries one command.
const DEADLINE: Duration = Duration::from_secs(60);
/// Sessions that clients use at a time.
const SESSIONS_AT_A_TIME: usize = 128;
/// Rounds that are pipelined together. Their later commands need the tokens or receipts from the earlier replies.
const ROUNDS_PER_BATCH: usize = 500;
/// One of so many sessions is left open.
const ABANDONED_ONE_IN: u64 = 10;
/// A session that is left open ends after this; none can end sooner.
const ABANDONED_FOR: Duration = Duration::from_secs(1);
/// What the names of write-ahead files and segments end with.
const WRITE_AHEAD: [&str; 2] = [".log", ".segment"];

/// What a group lives on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    /// Messages are enqueued, delivered and acknowledged.
    Queue,
    /// Locks are acquired and released; as many others are acquired and expire.
    Lock,
    /// Sessions are opened, used once, and closed or left to end by themselves.
    Sessions,
}

/// A node with one such group.
#[derive(Debug)]
pub struct LongLife {
    life: Life,
    cluster: Cluster,
    client: Client,
    rounds: u64,
}

impl LongLife {
    /// Starts the node, with this added to its configuration, and creates the group.
    ///
    /// # Panics
    /// When that fails.
    pub async fn start(life: Life, configuration: &str) -> Self {
        let configuration = configuration.to_owned();
        let settings = Settings { nodes: 1, configuration, ..Settings::default() };
        let cluster = Cluster::start_with(settings).await;
        let plugin = match life {
            Life::Queue => "queue",
            Life::Lock => "lock",
            Life::Sessions => "kv",
        };
        cluster.upload(plugin).await;
        // Those that are left open are many where sessions are fast.
        let limits = GroupLimits { sessions_max: Some(65_536), ..GroupLimits::default() };
        cluster.create_with("long", plugin, limits).await;
        let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
        let client = Client::lazy(cluster.addresses(), config).expect("addresses");
        Self { life, cluster, client, rounds: 0 }
    }

    /// How many rounds it has done.
    #[must_use]
    pub fn rounds(&self) -> u64 {
        self.rounds
    }

    /// Does so many more rounds.
    ///
    /// # Panics
    /// When a command is not applied.
    pub async fn work_off(&mut self, rounds: u64) {
        let numbers: Vec<u64> = (self.rounds + 1..=self.rounds + rounds).collect();
        self.rounds += rounds;
        match self.life {
            Life::Queue => {
                for batch in numbers.chunks(ROUNDS_PER_BATCH) {
                    self.submit(batch.iter().map(|_| "enqueue jobs work".to_owned())).await;
                    let delivered = self.submit(batch.iter().map(|_| "dequeue jobs 600000".to_owned())).await;
                    self.submit(delivered.iter().map(|reply| format!("ack jobs {} {}", reply[0], reply[1])))
                        .await;
                }
            }
            Life::Lock => {
                for batch in numbers.chunks(ROUNDS_PER_BATCH) {
                    let doors = 0..batch.len();
                    let held =
                        self.submit(doors.clone().map(|door| format!("acquire door-{door} me 60000"))).await;
                    self.submit(doors.map(|door| format!("release door-{door} {}", held[door][1]))).await;
                    self.submit(batch.iter().map(|number| format!("acquire left-{number} me 10"))).await;
                }
            }
            Life::Sessions => self.use_sessions(rounds).await,
        }
    }

    /// Pipelines commands in order, and returns the words of each reply.
    async fn submit(&self, commands: impl Iterator<Item = String>) -> Vec<Vec<String>> {
        let mut pipeline = self.client.pipeline("test/long");
        let mut answers = Vec::new();
        for command in commands {
            answers.push(pipeline.submit(command).await.expect("it goes on"));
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
        let mut using = JoinSet::new();
        for number in 0..SESSIONS_AT_A_TIME as u64 {
            let client = self.client.clone();
            using.spawn(async move {
                for round in (number..rounds).step_by(SESSIONS_AT_A_TIME) {
                    let abandoned = round.is_multiple_of(ABANDONED_ONE_IN);
                    let timeout = if abandoned { ABANDONED_FOR } else { DEADLINE };
                    let session = client.open_session("test/long", timeout).await.expect("room for one");
                    match session.submit("allocate used 1").await {
                        // On a busy machine its time may be over before its first command.
                        Err(error) if abandoned && error.reason == "SESSION_EXPIRED" => {}
                        submitted => drop(submitted.expect("applied")),
                    }
                    if !abandoned {
                        session.close().await.expect("closed");
                    }
                }
            });
        }
        while let Some(used) = using.join_next().await {
            used.expect("no client panics");
        }
    }

    /// Starts the node again: its databases write what is in their write-ahead files into tables.
    pub async fn restart(&mut self) {
        self.cluster.node_mut(1).terminate();
        self.cluster.node_mut(1).start();
        self.cluster.ready().await;
    }

    /// What is on the node's disk now, but for the write-ahead files and segments: of these there are some
    /// MiB however little is stored.
    ///
    /// # Panics
    /// When its folder cannot be read.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        bytes_in(&self.cluster.node(1).data(), &|name| {
            !WRITE_AHEAD.iter().any(|ending| name.ends_with(ending))
        })
        .expect("the node's folder")
    }

    /// The node's process.
    ///
    /// # Panics
    /// When it has ended.
    #[must_use]
    pub fn process(&self) -> u32 {
        self.cluster.node(1).process().expect("the node runs")
    }

    /// What is on the node's disk now.
    ///
    /// # Panics
    /// When its folder cannot be read.
    #[must_use]
    pub fn folder_bytes(&self) -> u64 {
        bytes_in(&self.cluster.node(1).data(), &|_| true).expect("the node's folder")
    }
}

/// The size of all files below a folder with such names, some of which may go meanwhile.
fn bytes_in(folder: &Path, counts: &dyn Fn(&str) -> bool) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let size = match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path(), counts),
            _ if !counts(&entry.file_name().to_string_lossy()) => Ok(0),
            metadata => metadata.map(|metadata| metadata.len()),
        };
        bytes += size.unwrap_or(0);
    }
    Ok(bytes)
}
