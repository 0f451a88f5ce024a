//! Defines the kinds of state machines, and the checkpoint modes of memory machines.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Where a state machine keeps its state. This determines the lifetime of its instances, and how its
/// snapshots are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MachineKind {
    /// The state is in the plugin's linear memory. The plugin exports `snapshot`.
    Memory,
    /// The state is in the host's ordered key-value store. The plugin imports `store`.
    Store,
}

impl fmt::Display for MachineKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Memory => "memory",
            Self::Store => "store",
        })
    }
}

/// How a memory machine takes checkpoints. It does not apply to store machines, whose snapshots never block
/// commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckpointMode {
    /// Commands wait while the machine saves and loads.
    #[default]
    Inline,
    /// A second instance saves and loads while commands continue, and then takes over. This uses more memory.
    Background,
}

impl fmt::Display for CheckpointMode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Inline => "inline",
            Self::Background => "background",
        })
    }
}
