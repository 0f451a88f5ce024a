//! Kills and freezes nodes, one at a time, and restarts the backup service, the gateway and the whole cluster.

use super::MixedRun;
use crate::Node;
use fastrand::Rng;
use std::{ops::Range, os::unix::process::ExitStatusExt, time::Duration};
use tokio::{sync::MutexGuard, time::sleep};

/// The time between two faults, in milliseconds.
const FAULT_INTERVAL_MS: Range<u64> = 2_000..9_000;
const FAULT_DURATION_MS: Range<u64> = 200..3_000;
const SIGTERM: i32 = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shutdown {
    Clean,
    Kill,
}

impl MixedRun {
    pub(super) async fn inject_faults(&self, mut random: Rng) {
        while !self.is_ending.get() {
            sleep(Duration::from_millis(random.u64(FAULT_INTERVAL_MS))).await;
            self.assert_backup_service_runs();
            let _exclusive = self.node_faults.lock().await;
            let node = random.choice(self.members.borrow().iter().copied()).expect("the cluster has nodes");
            let duration = Duration::from_millis(random.u64(FAULT_DURATION_MS));
            match random.u8(..6) {
                0 => {
                    self.record("restart the backup service", "");
                    self.restart_backup_service();
                }
                // The application's operator relies on a stopped gateway staying stopped.
                1 if self.payments.gateway.borrow().is_none() => {}
                1 => self.restart_gateway(),
                2 | 3 => {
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

    /// Stops all nodes at once, and starts them after `downtime`, without waiting until they are ready. No node
    /// fails until the guard is dropped.
    pub(super) async fn restart_cluster(&self, shutdown: Shutdown, downtime: Duration) -> MutexGuard<'_, ()> {
        let exclusive = self.node_faults.lock().await;
        let nodes: Vec<u64> =
            self.cluster.borrow().nodes().iter().filter(|node| node.is_running()).map(Node::id).collect();
        if shutdown == Shutdown::Clean {
            self.record("stop the cluster", "");
            nodes.iter().for_each(|node| self.cluster.borrow().node(*node).request_stop());
            for node in &nodes {
                let (status, log) = self.cluster.borrow_mut().node_mut(*node).wait_for_exit();
                // A node that has only just started has no signal handler yet.
                assert!(status.success() || status.signal() == Some(SIGTERM), "node {node}: {status}: {log}");
            }
        } else {
            self.record("kill the cluster", "");
            nodes.iter().for_each(|node| self.cluster.borrow_mut().node_mut(*node).kill());
        }
        sleep(downtime).await;
        nodes.iter().for_each(|node| self.cluster.borrow_mut().node_mut(*node).start());
        exclusive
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
