//! Snapshots, checkpoints and disk faults.

mod background_checkpoints;
mod damaged_databases;
mod damaged_snapshots;
mod divergence;
mod full_disk;
mod large_states;
mod power_cuts;
mod retained;
mod snapshots;
mod stalled_disk;
mod synced_states;
