//! Detects when a full disk has enough free space again for the node to restart.

use super::Nodes;
use crate::health::StorageFailure;
use rustix::fs::statvfs;
use std::{future, path::Path, time::Duration};

/// The interval between checks of a full disk.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A node restarts once `1 / FREE_SPACE_DIVISOR` of its disk is free, clamped to the two bounds below. The
/// restart also releases the space that the node has preallocated for its logs.
const FREE_SPACE_DIVISOR: u64 = 20;
const FREE_BYTES_MIN: u64 = 1 << 20;
const FREE_BYTES_MAX: u64 = 1 << 30;

impl Nodes {
    /// Waits until a node that failed because of a full disk has enough free space to restart. Never
    /// completes after any other failure.
    ///
    /// A restart is required because only the disk knows which writes succeeded, so the node must read its
    /// state again.
    pub async fn wait_for_free_space(&self) {
        self.health.failed().await;
        if !matches!(self.health.failure(), Some(StorageFailure::Full(_))) {
            return future::pending().await;
        }
        while !has_free_space(&self.config.data_directory) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Whether the disk has enough free space not to fill up again immediately. Returns `false` if `statvfs`
/// fails.
fn has_free_space(directory: &Path) -> bool {
    statvfs(directory).is_ok_and(|disk| {
        let (free, total) =
            (disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize));
        is_enough_free_space(free, total)
    })
}

fn is_enough_free_space(free: u64, total: u64) -> bool {
    free >= (total / FREE_SPACE_DIVISOR).clamp(FREE_BYTES_MIN, FREE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_free_space_scales_with_disk_size() {
        assert!(is_enough_free_space(3 << 20, 48 << 20) && !is_enough_free_space(2 << 20, 48 << 20));
        assert!(is_enough_free_space(5 << 30, 100 << 30) && !is_enough_free_space(500 << 20, 100 << 30));
        assert!(is_enough_free_space(1 << 30, 1 << 44), "1 GiB is enough for any disk");
    }
}
