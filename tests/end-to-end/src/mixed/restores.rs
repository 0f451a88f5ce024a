//! Forks and restores groups, and checks their states against the model at the corresponding time.

use super::{
    MixedRun,
    workload::{CONSUMER, TrackedGroup, format_time, now_ms},
};
use crate::wait;
use fastrand::Rng;
use quorate_proto::reason;
use serde_json::Value;
use std::{ops::RangeInclusive, time::Duration};
use tokio::time::sleep;

/// The group name of forks and restored copies. Their commands pass `--replace`, which makes them safe to
/// retry.
const COPY_NAME: &str = "test/copy";
/// How far into the past a restore reaches, in milliseconds.
const AGE_MS_MAX: u64 = 15_000;
const ARCHIVE_POLL_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const UNCOVERED_REASONS: [&str; 2] = [reason::BACKUP_POINT_NOT_COVERED, reason::BACKUP_NOT_FOUND];

impl MixedRun {
    /// Forks a group, and checks that the fork has every write acknowledged before it began, and at most the
    /// write in flight when it ended.
    pub(super) async fn fork(&self, tracked: &TrackedGroup) {
        let before = tracked.values();
        self.admin.ok(&format!("group fork {} {COPY_NAME} --replace", tracked.name)).await;
        drop(self.quiesce(tracked).await);
        let expected = before.into_iter().zip(tracked.values()).map(|(least, most)| least..=most);
        self.check_state(tracked, COPY_NAME, expected).await;
        self.delete(COPY_NAME, "--purge").await;
    }

    pub(super) async fn restore_copy(&self, tracked: &TrackedGroup, random: &mut Rng) {
        let (period, _) = self.restore(tracked, COPY_NAME, random).await;
        // After quiescing, the model includes the writes that were in flight at that time.
        drop(self.quiesce(tracked).await);
        self.check_state(tracked, COPY_NAME, tracked.values_in(&period)).await;
        self.delete(COPY_NAME, "--purge").await;
    }

    /// Restores a group in place, which undoes its most recent commands. Its clients then continue from the
    /// restored state.
    pub(super) async fn restore_in_place(&self, tracked: &TrackedGroup, random: &mut Rng) {
        let _exclusive = self.quiesce(tracked).await;
        let (period, report) = self.restore(tracked, tracked.name, random).await;
        tracked.set_identity(&report);
        let values = self.check_state(tracked, tracked.name, tracked.values_in(&period)).await;
        let is_sharded = self.is_sharded(tracked.name).await;
        tracked.model.borrow_mut().rewind(&values, is_sharded);
        // The archive can lack a range that a merge has emptied, and the restore must then report that.
        if report["stderr"].to_string().contains("lacks range") {
            self.record("re-create the consumer", &report["stderr"].to_string());
            for verb in ["delete", "create"] {
                self.admin.ok(&format!("consumer {verb} {} {CONSUMER}", tracked.name)).await;
            }
            tracked.model.borrow_mut().skip_events();
        }
    }

    /// Restores a recent state of the tracked group as `target`. Returns the period that the state is from,
    /// and the command's report.
    async fn restore(
        &self,
        tracked: &TrackedGroup,
        target: &str,
        random: &mut Rng,
    ) -> (RangeInclusive<u64>, Value) {
        let (id, since_ms) = tracked.identity.get();
        let mut age_ms = random.u64(..AGE_MS_MAX);
        wait::until(&format!("{} is restored", tracked.name), async || {
            // A new group or range is not restorable before its first base, so a retry selects the current
            // time.
            let time_ms = (now_ms() - std::mem::take(&mut age_ms)).max(since_ms);
            self.await_archive(time_ms).await;
            let option = if random.bool() { "--at" } else { "--before" };
            let line = format!(
                "backup restore archive {} --key-file backup.key --as {target} --replace",
                tracked.name
            );
            let report = self
                .admin
                .retry(&format!("{line} {option} {}", format_time(time_ms)), &[], &UNCOVERED_REASONS)
                .await;
            let mut full_report = report.ok_or(format!("{option} {time_ms} is not covered"))?;
            let mut report = full_report["groups"][0].take();
            report["stderr"] = full_report["stderr"].take();
            self.record("restored", &format!("{option} {time_ms}: {report}"));
            let source = |field: &str| report["source"][field].as_u64().expect("a number");
            // A sharded group's source is its first range, which is never older than the group.
            assert!(source("id") >= id, "a predecessor of group {id} was restored: {report}");
            assert!(source("time_ms") <= time_ms, "the state is later than {time_ms}: {report}");
            // No write may be missing up to the requested time, except in the gaps that `--before` passes over.
            let complete_ms = match option {
                "--before" if !report["ranges"].is_null() => source("time_ms"),
                "--before" => self.gap_start_ms(tracked, time_ms).await.clamp(source("time_ms"), time_ms),
                _ => time_ms,
            };
            Ok((complete_ms..=time_ms, report))
        })
        .await
    }

    /// Returns the time up to which an unsharded state must be complete, if it was restored for `--before time_ms`.
    async fn gap_start_ms(&self, tracked: &TrackedGroup, time_ms: u64) -> u64 {
        let listed =
            self.admin.ok(&format!("backup list archive {} --key-file backup.key", tracked.name)).await;
        let (histories, (id, _)) = (listed["groups"].as_array().expect("a list"), tracked.identity.get());
        // Part of the log was compacted before it was archived.
        if histories.iter().any(|history| history["id"] == id && !history["ranges"][1].is_null()) {
            return 0;
        }
        // The time from the first split until the ranges' first bases is not covered.
        let lacks_base =
            histories.iter().any(|history| history["ranges"][0]["from_ms"].as_u64() > Some(time_ms));
        tracked.first_split_ms.get().filter(|_| lacks_base).unwrap_or(time_ms)
    }

    /// Waits until the backup service has archived the cluster up to this time.
    pub(super) async fn await_archive(&self, time_ms: u64) {
        wait::until(&format!("the archive reaches {time_ms}"), async || {
            let listed = self
                .admin
                .run("backup list archive --key-file backup.key")
                .await
                .map_err(|error| error.to_string())?;
            if listed["runs"][0]["archived_until_ms"].as_u64() >= Some(time_ms) {
                return Ok(());
            }
            sleep(ARCHIVE_POLL_INTERVAL).await;
            Err(listed["runs"].to_string())
        })
        .await;
    }

    /// Checks the values and indexes of a new group, and that it recognizes old commands and cursors. Returns the
    /// values.
    async fn check_state(
        &self,
        tracked: &TrackedGroup,
        group: &str,
        expected: impl IntoIterator<Item = RangeInclusive<usize>>,
    ) -> Vec<usize> {
        let mut values = Vec::new();
        for (key, expected) in expected.into_iter().enumerate() {
            let value = self.read(tracked, group, key).await;
            assert!(
                expected.contains(&value),
                "key {key} of {} is {value} in {group}, not {expected:?}",
                tracked.name
            );
            if let Some(last) = value.checked_sub(1) {
                for index in [0, last / 2, last] {
                    self.resend(tracked, group, key, index).await;
                }
            }
            values.push(value);
        }
        self.check_inherited_cursors(tracked, group, &values).await;
        self.check_indexes(tracked, group).await;
        values
    }
}

impl TrackedGroup {
    fn values_in(&self, period: &RangeInclusive<u64>) -> Vec<RangeInclusive<usize>> {
        (0..self.keys.len()).map(|key| self.model.borrow().values_in(key, period)).collect()
    }
}
