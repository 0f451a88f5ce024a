//! A disk that was full and has room again.

use super::Nodes;
use crate::health::StorageFailure;
use rustix::fs::statvfs;
use std::{future, path::Path, time::Duration};

/// The pause between two looks at a full disk.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// The part of a disk that must be free before a node begins anew, and the least and the most that is. What
/// the node has set aside for its logs comes free when it does.
const FREE_PART: u64 = 20;
const FREE_BYTES_MIN: u64 = 1 << 20;
const FREE_BYTES_MAX: u64 = 1 << 30;

impl Nodes {
    /// Waits until this node, which takes no part because its disk was full, could take part again if it were
    /// started anew. What was promised when the disk was full nobody knows but the disk, so it has to be read
    /// again.
    pub async fn has_room_again(&self) {
        self.health.failed().await;
        if !matches!(self.health.failure(), Some(StorageFailure::Full(_))) {
            return future::pending().await;
        }
        while !has_room(&self.config.data_folder) {
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }
}

/// Whether there is room for more than a moment. A disk that does not say has none.
fn has_room(folder: &Path) -> bool {
    statvfs(folder).is_ok_and(|disk| {
        let (free, all) =
            (disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize));
        is_enough(free, all)
    })
}

fn is_enough(free: u64, all: u64) -> bool {
    free >= (all / FREE_PART).clamp(FREE_BYTES_MIN, FREE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_disk_needs_less_room_than_a_large_one() {
        assert!(is_enough(3 << 20, 48 << 20) && !is_enough(2 << 20, 48 << 20));
        assert!(is_enough(5 << 30, 100 << 30) && !is_enough(500 << 20, 100 << 30));
        assert!(is_enough(1 << 30, 1 << 44), "a gigabyte will do");
    }
}
