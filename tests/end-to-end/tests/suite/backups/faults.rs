//! Tests that kill the client, a node or the object store while `backup create`, `backup run` and a restore
//! are all in progress.
//!
//! The seed selects the moments, the nodes and the restored indexes. Set `QUORATE_SEED` to try another seed.

#![expect(clippy::print_stderr, reason = "a failed test shows its rounds")]

use super::{
    Fixture,
    s3_server::S3Server,
    secrets::assert_no_secret,
    workload::{Model, Workload, listed},
};
use quorate_end_to_end::{BackgroundProcess, Output, Settings};
use std::{
    collections::BTreeSet,
    env,
    time::{Duration, Instant},
};

/// The number of large values that make the state span several chunks.
const BALLAST_VALUES: usize = 12;
const BALLAST_VALUE_BYTES: usize = 256 * 1024;
/// The rate limit stretches an export over more than a second, and the logs are compacted during the test.
const CONFIGURATION: &str =
    "[backups]\nexport_bytes_per_second_max = 2097152\n[snapshots]\nentries = 100\nlog_margin_entries = 20\n";
/// The maximum attempts of one round. A round is repeated with shorter delays if an operation finished before
/// the kill.
const ATTEMPTS_MAX: u32 = 6;

const CREATE_COMMAND: &str = "backup create ARCHIVE --tenant test --full";
const RUN_COMMAND: &str = "backup run ARCHIVE --tenant test --continuous --poll-interval 1s";
/// The name of the restored copy. It is in another tenant, so that the copy is not backed up.
const COPY_NAME: &str = "scratch/copy";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Victim {
    Client,
    Node,
    Store,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archive_stays_restorable_after_client_and_node_kills() {
    Scenario::start(3, None).await.run(&[Victim::Client, Victim::Node]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s3_archive_stays_restorable_after_node_and_object_store_are_killed() {
    let Some(s3) = S3Server::start("killing the object store").await else { return };
    Scenario::start(1, Some(s3)).await.run(&[Victim::Client, Victim::Node, Victim::Store]).await;
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 32) % bound
    }

    fn random_fraction_of(&mut self, duration: Duration) -> Duration {
        duration.mul_f64(self.below(1000) as f64 / 1000.0)
    }
}

struct Scenario {
    fixture: Fixture,
    s3: Option<S3Server>,
    workload: Workload,
    random: Random,
    ballast: Vec<String>,
    /// The groups and indexes that have been restored and checked.
    checked: BTreeSet<(&'static str, u64)>,
}

impl Scenario {
    async fn start(nodes: u64, s3: Option<S3Server>) -> Self {
        let mut random = Random(env::var("QUORATE_SEED").map_or(1, |seed| seed.parse().expect("a number")));
        let settings = Settings { nodes, configuration: CONFIGURATION.to_owned(), ..Settings::default() };
        let mut fixture = Fixture::start_with(settings).await.with_groups().await;
        if let Some(s3) = &s3 {
            fixture.use_s3(s3);
        }
        let mut ballast = Vec::new();
        for key in 0..BALLAST_VALUES {
            let value: String =
                (0..BALLAST_VALUE_BYTES / 8).map(|_| format!("{:08x}", random.below(1 << 32))).collect();
            fixture.cluster.submit_reply("pairs", &format!("put ballast/{key} {value}")).await;
            ballast.push(value);
        }
        Self { fixture, s3, workload: Workload::new(), random, ballast, checked: BTreeSet::new() }
    }

    async fn run(mut self, victims: &[Victim]) {
        // The first write to a new S3 server can take many seconds, and must not be timed.
        self.fixture.ok("backup create ARCHIVE test/count");
        // Delays are fractions of undisturbed runs, so kills land inside the operations on any machine.
        let [create, restore] =
            [CREATE_COMMAND.to_owned(), format!("backup restore ARCHIVE test/pairs --as {COPY_NAME}")].map(
                |line| {
                    let started = Instant::now();
                    self.fixture.ok(&line);
                    started.elapsed()
                },
            );
        self.fixture.ok(&format!("group delete {COPY_NAME} --purge"));
        for victim in victims {
            for attempt in 0.. {
                assert!(attempt < ATTEMPTS_MAX, "{victim:?} was never killed during all three operations");
                let delays = [create, restore]
                    .map(|duration| self.random.random_fraction_of(duration) / (1 << attempt));
                let interrupted_all = self.round(*victim, delays).await;
                self.check_archive();
                if interrupted_all {
                    break;
                }
            }
        }
        self.fixture.ok("backup create ARCHIVE --tenant test");
        self.workload.wait_until_archived(&self.fixture).await;
        self.fixture.ok("backup verify ARCHIVE --replay");
    }

    /// Kills `victim` after `create` and `restore` have run for the given times. Returns whether both were unfinished.
    async fn round(&mut self, victim: Victim, [create_time, restore_time]: [Duration; 2]) -> bool {
        let listing = self.fixture.json("backup list ARCHIVE");
        let index = listed(&listing, "test/pairs", "ranges", "last_index").pop().expect("a range");
        let restore_line = format!("backup restore ARCHIVE test/pairs --index {index} --as {COPY_NAME}");
        self.workload.start(&self.fixture).await;
        let mut run = self.fixture.spawn(RUN_COMMAND);
        self.workload.advance(5).await;
        self.workload.wait_until_archived(&self.fixture).await;

        let until_kill = create_time.max(restore_time);
        let start = async |line: &str, time: Duration| -> BackgroundProcess {
            tokio::time::sleep(until_kill - time).await;
            let process = self.fixture.spawn(line);
            tokio::time::sleep(time).await;
            process
        };
        let (mut create, mut restore) =
            tokio::join!(start(CREATE_COMMAND, create_time), start(&restore_line, restore_time));
        assert!(run.is_running(), "{}", run.log());
        let interrupted_all = create.is_running() && restore.is_running();

        let outputs = if victim == Victim::Client {
            let outputs = [create.kill(), restore.kill(), run.kill()];
            self.workload.stop().await;
            outputs
        } else {
            self.crash_and_restart(victim).await;
            self.workload.stop().await;
            let (create, restore) = (create.finish().await, restore.finish().await);
            // Only `run` can archive these commands, so it must have recovered by itself.
            self.workload.start(&self.fixture).await;
            self.workload.advance(1).await;
            self.workload.stop().await;
            self.workload.wait_until_archived(&self.fixture).await;
            [create, restore, run.terminate().await]
        };
        eprintln!(
            "{victim:?} killed {create_time:?} into create and {restore_time:?} into restore: {outputs:#?}"
        );
        for output in &outputs {
            let is_clean = match output.code {
                -1 => victim == Victim::Client,
                1 => victim != Victim::Client && output.stderr.contains("code: "),
                code => code == 0,
            };
            assert!(is_clean, "{victim:?}: {output:?}");
            assert_no_secret(&self.fixture, &format!("{output:?}"));
        }
        self.check_interrupted_restore(&restore_line, &outputs[1], index);
        interrupted_all
    }

    async fn crash_and_restart(&mut self, victim: Victim) {
        if victim == Victim::Store {
            let s3 = self.s3.as_mut().expect("the archive is in S3");
            s3.kill();
            s3.restart().await;
        } else {
            let nodes = self.fixture.cluster.nodes().len() as u64;
            let node = 1 + self.random.below(nodes);
            self.fixture.cluster.node_mut(node).kill();
            if nodes > 1 {
                self.workload.advance(5).await;
            }
            self.fixture.cluster.node_mut(node).start();
            self.fixture.cluster.ready().await;
        }
    }

    /// Checks that an interrupted restore either completed, or left the name free so that repeating the
    /// command succeeds.
    fn check_interrupted_restore(&self, line: &str, output: &Output, index: u64) {
        if output.code != 0 {
            let repeated = self.fixture.run(line);
            assert!(repeated.code == 0 || repeated.stderr.contains("NAME_TAKEN"), "{repeated:?}");
        }
        self.check_and_delete_copy(&self.workload.models[0], index);
    }

    /// Restores every base, and both ends and a random index of every range.
    fn check_archive(&mut self) {
        self.fixture.ok("backup verify ARCHIVE");
        let listing = self.fixture.json("backup list ARCHIVE");
        for model in &self.workload.models {
            let group = model.group;
            let mut indexes = listed(&listing, group, "bases", "end_index");
            let [firsts, lasts] =
                ["first_index", "last_index"].map(|end| listed(&listing, group, "ranges", end));
            assert!(!firsts.is_empty(), "{listing}");
            for (first, last) in firsts.into_iter().zip(lasts) {
                indexes.extend([first, last, first + self.random.below(last - first + 1)]);
            }
            for index in indexes {
                if self.checked.insert((group, index)) {
                    self.fixture.ok(&format!(
                        "backup restore ARCHIVE {group} --index {index} --as {COPY_NAME} --replicas 1"
                    ));
                    self.check_and_delete_copy(model, index);
                }
            }
        }
    }

    fn check_and_delete_copy(&self, model: &Model, index: u64) {
        let answer = |query: &str| self.fixture.ok(&format!("query {COPY_NAME} '{query}' --timeout 2m"));
        assert_eq!(
            answer(model.count_query),
            model.count_at(index).to_string(),
            "{} at {index}",
            model.group
        );
        if model.group == "test/pairs" {
            for (key, value) in self.ballast.iter().enumerate() {
                assert!(answer(&format!("get ballast/{key}")) == *value, "ballast/{key} differs at {index}");
            }
        }
        self.fixture.ok(&format!("group delete {COPY_NAME} --purge"));
    }
}
