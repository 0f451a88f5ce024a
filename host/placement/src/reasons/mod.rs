//! The planner's reasons, each with a stable name and a message. No message names a group.

mod obstacle;
mod problem;
mod wait;

pub use obstacle::Obstacle;
pub use problem::Problem;
pub use wait::Wait;

use quorate_types::NodeId;

/// The maximum number of nodes that a message lists.
const NAMED_NODES_MAX: usize = 8;

/// Formats a list of nodes, such as `nodes 1, 2`.
#[must_use]
pub fn nodes_text(nodes: &[NodeId]) -> String {
    let named = nodes.iter().take(NAMED_NODES_MAX).map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    match nodes.len() {
        1 => format!("node {named}"),
        count if count <= NAMED_NODES_MAX => format!("nodes {named}"),
        count => format!("nodes {named} and {} more", count - NAMED_NODES_MAX),
    }
}

pub(crate) fn count_text(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Formats a size for the planner's messages.
#[must_use]
pub fn bytes_text(bytes: u64) -> String {
    let units = [("TiB", 1_u64 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    match units.into_iter().find(|(_, size)| bytes >= *size) {
        Some((unit, size)) => format!("{:.1} {unit}", bytes as f64 / size as f64),
        None => count_text(bytes, "byte"),
    }
}

/// Formats a load, given in microseconds per second, as a number of cores.
#[must_use]
pub fn load_text(load: u64) -> String {
    format!("{:.3} cores", load as f64 / 1e6)
}
