//! Operates the application that makes payouts: deploys and restores it, and holds and drops its calls, also across
//! restarts of the whole cluster.

use super::{
    MixedRun,
    faults::Shutdown,
    operator::IN_PROGRESS_REASONS,
    payment_model::DEPOSED_LEADER_MARGIN,
    payments::PAYOUTS_GROUP,
    restores::UNCOVERED_REASONS,
    workload::{format_time, now_ms, reply_text},
};
use crate::{compiled::compile_into, component};
use fastrand::Rng;
use quorate_proto::reason;
use std::{
    fs,
    time::{Duration, Instant},
};
use tokio::{task::spawn_blocking, time::sleep};

const APPLICATION_FILE: &str = "tenant = 'shop'\n[plugins.payouts]\ncomponent = 'payouts.wasm'\n\
    [groups.payouts]\nplugin = 'payouts'\nlimits = { fuel_per_command = 2_000_000_000 }\n";
const VERSION_MARKER: &[u8] = b"version-0";
/// A slow command's work doubles until it takes this long. A slow log then has too few entries to cause a checkpoint.
const SLOW_COMMAND_DURATION: Duration = Duration::from_millis(150);
const SPIN_ROUNDS_MIN: u64 = 1_000_000;
const SPIN_ROUNDS_MAX: u64 = 32_000_000;
/// The seconds of slow commands before the calls. Their replay should outlast an election and the start of a gateway.
const SLOW_SECONDS_BEFORE_CALLS: u64 = 5;
const SLOW_SECONDS_AFTER_CALLS: u64 = 1;
/// The time for which a gateway gets the chance to make held calls.
const HOLD_DURATION: Duration = Duration::from_secs(1);
const BURST_PAYOUTS: usize = 3;
/// The delay of the payouts that are one step before their calls at the restored point.
const RESTORED_DELAY_MS: u64 = 1_500;
/// A point can fall into a gap of the archive, if the log was compacted while the backup service was disconnected.
const RESTORE_POINTS_MAX: usize = 5;
/// The longest pause between two actions is the run's duration divided by this.
const PAUSE_DIVISOR: u32 = 30;

/// What happens to pending calls, after which they must not be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Finish,
    Hold,
    Drop,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Deploy,
    Restore,
    HoldAndDrop,
    Restart(Shutdown, Fate),
}

fn shuffled_deck(random: &mut Rng) -> [Action; 5] {
    let mut fates = [Fate::Finish, Fate::Hold, Fate::Drop];
    random.shuffle(&mut fates);
    let mut deck = [
        Action::Deploy,
        Action::Restore,
        Action::HoldAndDrop,
        Action::Restart(Shutdown::Clean, fates[0]),
        Action::Restart(Shutdown::Kill, fates[1]),
    ];
    random.shuffle(&mut deck);
    deck
}

impl MixedRun {
    /// Acts until `duration` has passed, and performs every action at least once.
    pub(super) async fn operate_application(&self, mut random: Rng, duration: Duration) {
        for round in 0_u64.. {
            for action in shuffled_deck(&mut random) {
                if round > 0 && self.started_at.elapsed() >= duration {
                    return;
                }
                sleep((duration / PAUSE_DIVISOR).mul_f64(random.f64())).await;
                match action {
                    Action::Deploy => {
                        Box::pin(self.deploy()).await;
                        self.record("deploy", &format!("version {}", self.payments.version.get()));
                    }
                    Action::Restore => Box::pin(self.restore_payouts()).await,
                    Action::HoldAndDrop => Box::pin(self.hold_and_drop()).await,
                    Action::Restart(shutdown, fate) => Box::pin(self.restart_after(fate, shutdown)).await,
                }
                self.check_payouts().await;
                self.check_version().await;
            }
        }
    }

    /// Deploys the next version of the plugin. The first deployment creates the group.
    pub(super) async fn deploy(&self) {
        self.payments.version.update(|version| (version + 1) % 10);
        let mut bytes = fs::read(component("payouts")).expect("the component can be read");
        let start = bytes.windows(VERSION_MARKER.len()).position(|window| window == VERSION_MARKER);
        bytes[start.expect("a version") + VERSION_MARKER.len() - 1] += self.payments.version.get();
        let path = self.write_file("payouts.wasm", bytes);
        let code_cache = self.cluster.borrow().shared_code_cache();
        spawn_blocking(move || compile_into(&code_cache, &path)).await.expect("the plugin is valid");
        self.write_file("quorate-app.toml", APPLICATION_FILE);
        self.admin.retry("deploy --yes --timeout 30s", &IN_PROGRESS_REASONS, &[]).await;
    }

    async fn check_version(&self) {
        let version = reply_text(&self.query(PAYOUTS_GROUP, "", "version").await);
        assert_eq!(version, format!("version-{}", self.payments.version.get()));
    }

    async fn add_burst(&self, delay_ms: u64) -> Vec<usize> {
        let mut ids = Vec::new();
        for _ in 0..BURST_PAYOUTS {
            ids.push(self.add_payout(delay_ms).await);
        }
        ids
    }

    async fn change_outbox(&self, options: &str) {
        let line = format!("group outbox {PAYOUTS_GROUP} {options}");
        self.admin.retry(&line, &[reason::OUTBOX_CHANGE_INCOMPLETE], &[]).await;
    }

    async fn hold_calls(&self) {
        self.change_outbox("--hold").await;
        self.payments.model.borrow_mut().after_hold(Instant::now());
        self.record("hold calls", "");
    }

    async fn release_calls(&self) {
        sleep(HOLD_DURATION).await;
        self.check_requests();
        self.payments.model.borrow_mut().before_release();
        self.record("release calls", "");
        self.change_outbox("--release").await;
    }

    async fn drop_calls(&self, unsent: &[usize]) {
        self.change_outbox("--drop endpoint:payments --accept-loss").await;
        self.payments.model.borrow_mut().after_drop(unsent);
        self.record("drop calls", &format!("{unsent:?}"));
    }

    /// Holds calls while the gateway runs, drops some, and releases the later ones.
    async fn hold_and_drop(&self) {
        self.hold_calls().await;
        self.drop_calls(&self.add_burst(0).await).await;
        self.add_burst(0).await;
        self.release_calls().await;
    }

    /// Makes the log about this much slower to replay. Each second has a command, even if a fault delays another.
    async fn slow_down_log(&self, seconds: u64) {
        let mut rounds = SPIN_ROUNDS_MIN;
        for _ in 0..seconds {
            let started_at = Instant::now();
            while started_at.elapsed() < Duration::from_secs(1) {
                let sent_at = Instant::now();
                self.submit_to_payouts(&format!("spin {rounds}")).await;
                if sent_at.elapsed() < SLOW_COMMAND_DURATION {
                    rounds = SPIN_ROUNDS_MAX.min(rounds * 2);
                }
            }
        }
    }

    /// Restarts the cluster with a slow log, late in which calls enter an empty outbox. A leader that acts during the
    /// replay then starts a courier, and hands them to the new gateway.
    async fn restart_after(&self, fate: Fate, shutdown: Shutdown) {
        // This postpones the next checkpoint, which would shorten the replay.
        self.admin.ok(&format!("group snapshot {PAYOUTS_GROUP}")).await;
        let exclusive = self.payments.gate.write().await;
        self.slow_down_log(SLOW_SECONDS_BEFORE_CALLS).await;
        self.settle_payouts().await;
        drop(exclusive);
        self.kill_gateway();
        let unsent = self.add_burst(0).await;
        self.slow_down_log(SLOW_SECONDS_AFTER_CALLS).await;
        match fate {
            Fate::Finish => {
                self.restart_gateway();
                self.settle_payouts().await;
            }
            Fate::Hold => self.hold_calls().await,
            Fate::Drop => self.drop_calls(&unsent).await,
        }
        // Another fault would delay the election until the replay is over.
        let no_faults = self.restart_cluster(shutdown, DEPOSED_LEADER_MARGIN).await;
        self.restart_gateway();
        // A linearizable query waits for the end of the replay.
        self.check_payouts().await;
        drop(no_faults);
        if fate == Fate::Hold {
            self.release_calls().await;
        }
        self.settle_payouts().await;
    }

    async fn restore_payouts(&self) {
        for _ in 0..RESTORE_POINTS_MAX {
            if self.restore_before_payments().await {
                return;
            }
            self.record("uncovered point", PAYOUTS_GROUP);
            // The backup service closes a gap with a new base.
            self.await_archive(now_ms()).await;
        }
        panic!("the archive covers none of {RESTORE_POINTS_MAX} points of {PAYOUTS_GROUP}");
    }

    /// Lets payouts finish, restores a point before their calls, and lets them finish again. Returns `false` if the
    /// archive lacks that point.
    async fn restore_before_payments(&self) -> bool {
        let first_id = self.settle_payouts().await;
        let kept = self.add_burst(RESTORED_DELAY_MS).await;
        let time_ms = now_ms();
        self.await_archive(time_ms).await;
        let lost = self.add_burst(0).await;
        let _exclusive = self.payments.gate.write().await;
        let count = self.settle_payouts().await;
        // A paused group makes no calls, so a repeated command still counts as one restore.
        let line = format!(
            "backup restore archive {PAYOUTS_GROUP} --key-file backup.key --replace --paused --at {}",
            format_time(time_ms)
        );
        let Some(report) = self.admin.retry(&line, &[], &UNCOVERED_REASONS).await else { return false };
        assert!(report.to_string().contains("may make HTTP calls"), "the restore does not warn: {report}");
        self.check_requests();
        self.payments.model.borrow_mut().after_restore(first_id);
        self.record("restore payouts", &format!("{first_id}..{count} at {time_ms}"));
        self.admin.ok(&format!("group resume {PAYOUTS_GROUP}")).await;
        let states = self.check_payouts().await;
        let is_restored = |id: &usize| states.contains_key(id);
        assert!(
            kept.iter().all(is_restored) && !lost.iter().any(is_restored),
            "{kept:?}, {lost:?}: {states:?}"
        );
        // The client repeats the orders that the restore has lost.
        for id in (first_id..count).filter(|id| !is_restored(id)) {
            self.submit_payout(id, 0).await;
        }
        self.settle_payouts().await;
        let model = self.payments.model.borrow();
        assert!(lost.iter().all(|id| model.requests(*id) > 1), "the calls of {lost:?} were not repeated");
        true
    }
}
