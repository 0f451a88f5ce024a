//! Lets a tenant's timers and messages try to outgrow its storage quota, and checks what the plugin really stores.
//!
//! In every round, the group must become full, and must then stay within its reserve. How much it stores before that
//! depends on time only under a new leader, which first has to learn the tenant's usage. So a round without an election
//! has a fixed bound too.

use super::{
    MixedRun,
    workload::{POLL_INTERVAL, reply_text, retry},
};
use crate::{component, wait};
use fastrand::Rng;
use quorate_proto::reason;
use serde_json::Value;
use std::{fs, ops::Range, time::Duration};
use tokio::time::sleep;

pub(super) const TENANT: &str = "capped";
const GROUP: &str = "capped/hoard";
const QUOTA_BYTES: u64 = 2_050_000;
/// The smallest size of the plugin's blocks that is above 95% of the quota, and so keeps a group full.
const FULL_BYTES_MIN: u64 = 2_000_000;
/// Slows the loop of messages to about the pace of the timers.
const COMMANDS_PER_SECOND: u64 = 40;
const RESERVE_BYTES_MIN: u64 = 1 << 20;
const RESERVE_DIVISOR: u64 = 4;
/// Covers the entries in flight, and the second after which a leader repeats a mark that Raft has refused.
const MARGIN_BYTES: u64 = 1_800_000;
/// Covers the block that exhausts the reserve, and one that was stored while the size was read.
const OVERSHOOT_BYTES: u64 = 200_000;
/// How long the loop keeps pushing against the quota, in milliseconds.
const FULL_DURATION_MS: Range<u64> = 2_000..8_000;
/// The plugin's commands that start a loop.
const LOOPS: [&str; 2] = ["timers", "messages"];
/// The number of rounds after the faults have ended, in which a loop can still get its round without an election.
const EXTRA_ROUNDS_MAX: usize = 6;

/// Returns the most that a group may store after it has become full at this size.
fn bytes_max(full_bytes: u64) -> u64 {
    full_bytes + RESERVE_BYTES_MIN.max(full_bytes / RESERVE_DIVISOR) + OVERSHOOT_BYTES
}

impl MixedRun {
    /// Creates the group, and starts to fill it, because each round begins with a full group.
    pub(super) async fn create_hoard(&self) {
        self.write_file("hoarder.wasm", fs::read(component("hoarder")).expect("the component can be read"));
        for line in [
            format!(
                "tenant quota {TENANT} --stored-bytes {QUOTA_BYTES} --commands-per-second {COMMANDS_PER_SECOND}"
            ),
            format!("plugin upload {TENANT}/hoarder@1 hoarder.wasm"),
            format!("group create {GROUP} --plugin {TENANT}/hoarder@1"),
        ] {
            self.admin.ok(&line).await;
        }
        assert!(self.is_accepted("timers", 0).await);
    }

    pub(super) async fn hoard(&self, mut random: Rng) {
        self.await_full(0, None).await;
        let (mut round, mut extra_rounds, mut unproven) = (1, 0, LOOPS.to_vec());
        while !self.is_ending.get() || (!unproven.is_empty() && extra_rounds < EXTRA_ROUNDS_MAX) {
            extra_rounds += usize::from(self.is_ending.get());
            let verb = unproven.last().copied().unwrap_or(LOOPS[round % LOOPS.len()]);
            if self.outgrow_quota(verb, round, &mut random).await {
                unproven.pop();
            }
            round += 1;
        }
        assert!(self.is_accepted("clear", round).await, "a full group refuses a deletion");
    }

    /// Runs one round, and returns whether the group became full without an election.
    async fn outgrow_quota(&self, verb: &str, round: usize, random: &mut Rng) -> bool {
        let term = self.hoard_term().await;
        assert!(self.is_accepted("clear", round).await, "a full group refuses a deletion");
        // The leader that removes the mark knows the quota and the usage.
        wait::until("the emptied group has room", async || {
            sleep(POLL_INTERVAL).await;
            self.is_accepted(verb, round).await.then_some(()).ok_or("it is full".to_owned())
        })
        .await;
        let full_bytes = self.await_full(round, term).await;
        let is_bounded = self.is_in_term(term).await;
        let kind =
            if is_bounded { format!("quota stops {verb}") } else { "quota with an election".to_owned() };
        self.record(&kind, &format!("at {full_bytes} bytes"));
        sleep(Duration::from_millis(random.u64(FULL_DURATION_MS))).await;
        wait::until("the tenant's usage matches what it stores", async || {
            let bytes = self.hoarded_bytes(term).await;
            assert!(bytes <= bytes_max(full_bytes), "a full group grew from {full_bytes} to {bytes} bytes");
            let tenant = self.admin.ok(&format!("tenant describe {TENANT}")).await;
            if tenant["stored_bytes"].as_u64().is_some_and(|usage| usage.abs_diff(bytes) <= bytes / 20) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
            Err(format!("it stores {bytes} bytes: {tenant}"))
        })
        .await;
        is_bounded
    }

    /// Waits until the loop has reached the quota and the group refuses to grow. Returns its size.
    async fn await_full(&self, round: usize, term: Option<u64>) -> u64 {
        wait::until("the group is full", async || {
            sleep(POLL_INTERVAL).await;
            let bytes = self.hoarded_bytes(term).await;
            if bytes < FULL_BYTES_MIN || self.is_accepted("store", round).await {
                return Err(format!("it stores {bytes} bytes, and its quota is {QUOTA_BYTES}"));
            }
            Ok(self.hoarded_bytes(term).await)
        })
        .await
    }

    /// Returns the size of the plugin's blocks, and checks the fixed bound if the group is still in `term`.
    async fn hoarded_bytes(&self, term: Option<u64>) -> u64 {
        let bytes: u64 = reply_text(&self.query(GROUP, "", "bytes").await).parse().expect("a number");
        assert!(
            bytes <= bytes_max(QUOTA_BYTES + MARGIN_BYTES) || !self.is_in_term(term).await,
            "a tenant with a quota of {QUOTA_BYTES} bytes stores {bytes}"
        );
        bytes
    }

    /// Submits a command, and returns `false` if the storage quota refuses it.
    async fn is_accepted(&self, verb: &str, round: usize) -> bool {
        let (group, command) = (self.group(GROUP), format!("{verb} {round}"));
        retry(&format!("{GROUP} answers {command}"), async || {
            match group.submit_at_most_once(command.clone()).await {
                Err(error) if error.reason == reason::QUOTA_EXCEEDED => Ok(false),
                answer => answer.map(|answer| reply_text(&answer.outcome) == "ok"),
            }
        })
        .await
    }

    /// Returns the group's term, if a majority of its three replicas report it, and none reports another.
    async fn hoard_term(&self) -> Option<u64> {
        let described: Value = self.admin.ok(&format!("group describe {GROUP}")).await;
        let replicas = described["replicas"].as_array().expect("a list").iter();
        let terms: Vec<u64> =
            replicas.filter_map(|replica| replica["term"].as_u64()).filter(|term| *term > 0).collect();
        terms.get(1).copied().filter(|second| terms.iter().all(|term| term == second))
    }

    async fn is_in_term(&self, term: Option<u64>) -> bool {
        term.is_some() && self.hoard_term().await == term
    }
}
