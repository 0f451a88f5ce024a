//! Fits the connection limit to the process's open file limit. Without a free file descriptor, a connection
//! cannot even be accepted and refused, so some are held in reserve.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The reserve of file descriptors for connections to nodes and for refused connections: a quarter of the
/// limit, up to this maximum.
const RESERVED_FILES_MAX: u64 = 2048;
const RESERVED_FILES_DIVISOR: u64 = 4;

/// Raises the open file limit, as far as permitted, to fit `connections` each for gRPC and HTTP. Returns the
/// achievable limit per protocol.
pub(crate) fn raise_limit(connections: usize) -> usize {
    let limit = getrlimit(Resource::Nofile);
    let allowed = limit.current.unwrap_or(u64::MAX);
    let wanted = (2 * connections as u64 + RESERVED_FILES_MAX).min(limit.maximum.unwrap_or(u64::MAX));
    let raised = Rlimit { current: Some(wanted), maximum: limit.maximum };
    let is_raised = wanted > allowed && setrlimit(Resource::Nofile, raised).is_ok();
    connections_per_protocol(if is_raised { wanted } else { allowed }).min(connections)
}

/// Returns how many connections of each protocol fit within a limit of `files`.
fn connections_per_protocol(files: u64) -> usize {
    let reserved = (files / RESERVED_FILES_DIVISOR).min(RESERVED_FILES_MAX);
    usize::try_from((files - reserved) / 2).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection_limit::EXCESS_CONNECTIONS_MAX;

    #[test]
    fn descriptors_are_reserved_for_refused_connections() {
        for (files, connections) in [(1024, 384), (4096, 1536), (22_048, 10_000)] {
            assert_eq!(connections_per_protocol(files), connections, "{files}");
            assert!(files - 2 * connections as u64 >= 2 * EXCESS_CONNECTIONS_MAX as u64);
        }
    }

    #[test]
    fn connection_limit_fits_the_open_file_limit() {
        let connections = raise_limit(10_000);
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        assert_eq!(connections, connections_per_protocol(files).min(10_000));
    }
}
