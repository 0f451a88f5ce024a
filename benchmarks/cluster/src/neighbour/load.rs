//! The workloads that the noisy neighbor can run.

use clap::ValueEnum;
use std::fmt;

/// Workloads of the noisy neighbor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Load {
    /// Small commands
    Commands,
    /// Commands that trap, each of which forces a new plugin instance
    Traps,
    /// Commands that use their whole fuel budget
    Fuel,
    /// Snapshots of constantly changing states
    Snapshots,
    /// Plugins that are uploaded and compiled
    Uploads,
    /// Timers that are due immediately
    Timers,
    /// Emitted events, each of which is delivered to many watchers
    Watches,
    /// Groups that are created, listed and deleted over 32 connections
    Management,
}

impl Load {
    pub(super) const ALL: [Self; 8] = [
        Self::Commands,
        Self::Traps,
        Self::Fuel,
        Self::Snapshots,
        Self::Uploads,
        Self::Timers,
        Self::Watches,
        Self::Management,
    ];
}

impl fmt::Display for Load {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value();
        formatter.write_str(value.as_ref().map_or("nothing", |value| value.get_name()))
    }
}
