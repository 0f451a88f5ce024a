//! Defines the kinds of faults, and draws their rates for each run.

use crate::random::{Random, RandomStream, mix};
use std::{collections::BTreeSet, fmt, str::FromStr};

macro_rules! fault_kinds {
    ($($(#[$doc:meta])* $variant:ident = $name:literal;)*) => {
        /// A kind of fault or disturbance that can be disabled.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultKind {
            $($(#[$doc])* $variant,)*
        }

        impl FaultKind {
            /// All fault kinds.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name of this fault kind on the command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

fault_kinds! {
    /// Messages are lost.
    Drop = "drop";
    /// Messages are duplicated.
    Duplicate = "duplicate";
    /// Messages are delayed and reordered.
    Delay = "delay";
    /// The network is partitioned.
    Partition = "partition";
    /// The network is partitioned in one direction only.
    OneWay = "one-way";
    /// Nodes crash, lose everything that is not on disk, and restart.
    Crash = "crash";
    /// Crashes leave partially written data on the disk.
    Tear = "tear";
    /// Disk reads and writes fail.
    Disk = "disk";
    /// Disks complete no writes for a while.
    Stall = "stall";
    /// Disks, the application of entries, queries and callbacks are slow.
    Slow = "slow";
    /// Clocks run at different speeds.
    Drift = "drift";
    /// Wall clocks jump.
    ClockJump = "jump";
    /// Nodes have no capacity for more plugin instances.
    InstanceCapacity = "room";
    /// Nodes are suspended, like a paused virtual machine, and later resumed.
    Suspend = "suspend";
    /// Snapshots are lost in transit.
    LostSnapshot = "lost-snapshot";
    /// Snapshots take seconds to send.
    SlowSnapshot = "slow-snapshot";
    /// Commands trap, and checkpoints fail.
    Trap = "trap";
    /// Groups permanently lose a majority of their voters.
    QuorumLoss = "majority";
    /// The state of a replica is silently corrupted.
    Corrupt = "corrupt";
    /// A replica's data on disk becomes unreadable.
    Damage = "damage";
    /// Group memberships change.
    Members = "members";
    /// The leader priorities of members change.
    Priorities = "priorities";
    /// The leadership is transferred.
    Transfer = "transfer";
    /// Groups are created and deleted.
    Groups = "groups";
    /// Groups change their plugin version or their settings.
    Versions = "versions";
    /// Extra snapshots and checkpoints are requested.
    Snapshots = "snapshots";
    /// Observers, the plugin instances that run queries and callbacks, fail and are replaced.
    Observers = "observers";
    /// Groups are backed up, restored, forked and undeleted.
    Backups = "backups";
    /// The archive's object store fails, loses responses, and executes requests after they have timed out.
    Store = "store";
    /// Backup and restore clients hang or are killed, and gateways disconnect.
    Clients = "clients";
    /// Nodes die permanently. This and the following kinds occur only in the placement scenario.
    Death = "death";
    /// Nodes join.
    Join = "join";
    /// Nodes are drained and activated.
    Drain = "drain";
    /// Other programs fill disks.
    DiskUsage = "disk-usage";
    /// The placement driver is paused, or switched to advise mode, in which it only plans moves and drains
    /// nodes. In the messages scenario, groups are paused and outboxes are held.
    Pause = "pause";
    /// Labels and placement preferences change.
    Labels = "labels";
}

impl fmt::Display for FaultKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl FromStr for FaultKind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().copied().find(|kind| kind.name() == name);
        found.ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|kind| kind.name()).collect();
            format!("unknown fault kind; the valid kinds are {}", names.join(", "))
        })
    }
}

/// The enabled fault kinds and their rates in one run.
#[derive(Clone, Debug)]
pub(crate) struct Faults {
    disabled: BTreeSet<FaultKind>,
    pub(crate) drop_per_mille: u64,
    pub(crate) duplicate_per_mille: u64,
    pub(crate) lost_snapshots_per_mille: u64,
    pub(crate) message_delay_us_max: u64,
    pub(crate) disk_delay_us_max: u64,
    pub(crate) work_delay_us_max: u64,
    pub(crate) disk_errors_per_mille: u64,
    /// How much faster or slower than the true time a clock may run, in parts per million.
    pub(crate) drift_ppm_max: u64,
}

impl Faults {
    pub(crate) fn draw(seed: u64, disabled: &BTreeSet<FaultKind>) -> Self {
        let mut random = Random::new(seed, RandomStream::Plan);
        let mut faults = Self {
            disabled: disabled.clone(),
            drop_per_mille: random.below(60),
            duplicate_per_mille: random.below(60),
            lost_snapshots_per_mille: random.below(500),
            message_delay_us_max: random.between(500, 40_000),
            disk_delay_us_max: random.between(500, 30_000),
            work_delay_us_max: random.between(200, 20_000),
            drift_ppm_max: random.below(30_000),
            disk_errors_per_mille: random.below(3),
        };
        // Some clusters get clocks with almost no drift, so that a wall clock that shows the right time keeps
        // doing so.
        if Random::new(mix(&[seed, 80]), RandomStream::Plan).chance(300) {
            faults.drift_ppm_max /= 100;
        }
        let baseline = Self::none();
        for kind in disabled {
            match kind {
                FaultKind::Drop => faults.drop_per_mille = 0,
                FaultKind::Duplicate => faults.duplicate_per_mille = 0,
                FaultKind::Delay => faults.message_delay_us_max = baseline.message_delay_us_max,
                FaultKind::LostSnapshot => faults.lost_snapshots_per_mille = 0,
                FaultKind::Drift => faults.drift_ppm_max = 0,
                FaultKind::Slow => {
                    faults.disk_delay_us_max = baseline.disk_delay_us_max;
                    faults.work_delay_us_max = baseline.work_delay_us_max;
                }
                _ => {}
            }
        }
        faults
    }

    /// Returns settings with no faults and short delays.
    pub(crate) fn none() -> Self {
        Self {
            disabled: FaultKind::ALL.iter().copied().collect(),
            drop_per_mille: 0,
            duplicate_per_mille: 0,
            lost_snapshots_per_mille: 0,
            message_delay_us_max: 500,
            disk_delay_us_max: 1_000,
            work_delay_us_max: 300,
            disk_errors_per_mille: 0,
            drift_ppm_max: 0,
        }
    }

    /// Returns whether this fault kind is enabled.
    pub(crate) fn is_enabled(&self, kind: FaultKind) -> bool {
        !self.disabled.contains(&kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_kind_parses_from_its_name() {
        for kind in FaultKind::ALL {
            assert_eq!(kind.name().parse(), Ok(*kind));
        }
        assert!("nothing".parse::<FaultKind>().is_err());
    }

    #[test]
    fn disabling_a_fault_kind_does_not_change_rates_of_other_faults() {
        let all = Faults::draw(3, &BTreeSet::new());
        let fewer = Faults::draw(3, &[FaultKind::Drop, FaultKind::Slow].into());
        assert_eq!(fewer.drop_per_mille, 0);
        assert_eq!(fewer.duplicate_per_mille, all.duplicate_per_mille);
        assert_eq!(fewer.message_delay_us_max, all.message_delay_us_max);
        assert!(all.is_enabled(FaultKind::Crash) && !fewer.is_enabled(FaultKind::Drop));
    }
}
