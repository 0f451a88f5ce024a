//! Scopes session IDs, so that each is valid in only one group.

use crate::planted::planted;
use quorate_catalog::CatalogState;
use quorate_consensus::Command;
use quorate_types::{GroupId, Level};

/// The number of possible per-cluster offsets for session scopes. It keeps the session IDs of the first
/// million groups below 2^53, where JavaScript's numbers are exact.
const CLUSTER_OFFSETS: u32 = 1 << 20;

/// Returns the command that opens a session in `group`.
///
/// Clients address groups by name, and terms and session numbers start over in a re-created group. The scope
/// keeps an old ticket from matching a new session: always within a cluster, and almost always when the
/// cluster was rebuilt.
#[must_use]
pub fn open_session(catalog: &CatalogState, group: GroupId, timeout_ms: u64) -> Command {
    let is_scoped = catalog.level() >= Level::SAFEGUARDS && !planted!(UnscopedSession);
    let scope = catalog.cluster_id().filter(|_| is_scoped).map_or(0, |cluster| {
        let [a, b, c, d, ..] = *cluster.as_bytes();
        #[expect(clippy::cast_possible_truncation, reason = "scopes may repeat after 2^32 groups")]
        let group = group.0 as u32;
        group.wrapping_add(u32::from_le_bytes([a, b, c, d]) % CLUSTER_OFFSETS)
    });
    Command::OpenSession { timeout_ms, scope }
}
