//! Kills and freezes nodes, one at a time, and restarts the backup service.

use super::MixedRun;
use fastrand::Rng;
use std::{ops::Range, time::Duration};
use tokio::time::sleep;

/// The time between two faults, in milliseconds.
const FAULT_INTERVAL_MS: Range<u64> = 2_000..9_000;
const FAULT_DURATION_MS: Range<u64> = 200..3_000;

impl MixedRun {
    pub(super) async fn inject_faults(&self, mut random: Rng) {
        while !self.is_ending.get() {
            sleep(Duration::from_millis(random.u64(FAULT_INTERVAL_MS))).await;
            self.assert_backup_service_runs();
            let node = random.choice(self.members.borrow().iter().copied()).expect("the cluster has nodes");
            let duration = Duration::from_millis(random.u64(FAULT_DURATION_MS));
            match random.u8(..5) {
                0 => {
                    self.record("restart the backup service", "");
                    self.restart_backup_service();
                }
                1 | 2 => {
                    self.record("kill", &format!("node {node} for {duration:?}"));
                    self.cluster.borrow_mut().node_mut(node).kill();
                    sleep(duration).await;
                    self.cluster.borrow_mut().node_mut(node).start();
                }
                _ => {
                    self.record("freeze", &format!("node {node} for {duration:?}"));
                    self.cluster.borrow().node(node).pause();
                    sleep(duration).await;
                    self.cluster.borrow().node(node).resume();
                }
            }
        }
    }

    pub(super) fn assert_backup_service_runs(&self) {
        if let Some(service) = self.backup_service.borrow_mut().as_mut() {
            assert!(service.is_running(), "the backup service ended: {}", service.log());
        }
    }

    pub(super) fn restart_backup_service(&self) {
        self.assert_backup_service_runs();
        drop(self.backup_service.take());
        *self.backup_service.borrow_mut() = Some(self.admin.spawn(
            "backup run archive --cluster --key-file backup.key --token-file backup.token --continuous --every 20s \
             --poll-interval 1s",
        ));
    }
}
