//! Fits the connection limit to the process's open file limit. Without a free file descriptor, a connection
//! cannot even be accepted and refused, so some are held in reserve.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The reserve of file descriptors for connections to nodes and for refused connections: a quarter of the
/// limit, up to this maximum.
const OTHER_FILES_MAX: u64 = 2048;
const OTHER_FILES_PART: u64 = 4;

/// Raises the open file limit, as far as permitted, to fit `connections` each for gRPC and HTTP. Returns the
/// achievable limit per protocol.
pub(crate) fn allow(connections: usize) -> usize {
    let limit = getrlimit(Resource::Nofile);
    let allowed = limit.current.unwrap_or(u64::MAX);
    let wanted = (2 * connections as u64 + OTHER_FILES_MAX).min(limit.maximum.unwrap_or(u64::MAX));
    let raised = Rlimit { current: Some(wanted), maximum: limit.maximum };
    let is_raised = wanted > allowed && setrlimit(Resource::Nofile, raised).is_ok();
    share(if is_raised { wanted } else { allowed }).min(connections)
}

/// Returns how many connections of each protocol fit within a limit of `files`.
fn share(files: u64) -> usize {
    let others = (files / OTHER_FILES_PART).min(OTHER_FILES_MAX);
    usize::try_from((files - others) / 2).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::places::REFUSED_AT_ONCE_MAX;

    #[test]
    fn some_files_are_left_for_those_that_are_refused() {
        for (files, connections) in [(1024, 384), (4096, 1536), (22_048, 10_000)] {
            assert_eq!(share(files), connections, "{files}");
            assert!(files - 2 * connections as u64 >= 2 * REFUSED_AT_ONCE_MAX as u64);
        }
    }

    #[test]
    fn no_more_are_promised_than_the_system_allows() {
        let connections = allow(10_000);
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        assert_eq!(connections, share(files).min(10_000));
    }
}
