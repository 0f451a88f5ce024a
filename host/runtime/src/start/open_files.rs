//! Divides the process's file descriptors, so that connections never use up those that storage needs.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The highest file descriptor limit that is worth requesting.
const FILES_MAX: u64 = 1 << 17;
/// The table files that one database may keep open: `1 / TABLE_FILES_DIVISOR` of the limit, up to this
/// maximum.
const TABLE_FILES_MAX: u64 = 512;
const TABLE_FILES_DIVISOR: u64 = 4;
/// The descriptors for everything else, such as logs, snapshot transfers and outbound peer connections:
/// `1 / OTHER_FILES_DIVISOR` of the limit, up to this maximum.
const OTHER_FILES_MAX: u64 = 1024;
const OTHER_FILES_DIVISOR: u64 = 4;

/// The file descriptor budget for each kind of use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileBudget {
    /// The limit on open table files, for each of the two databases.
    pub(super) table_files_max: u16,
    /// The limit on client and peer connections combined.
    pub(super) connections_max: usize,
}

impl FileBudget {
    /// Raises the soft file descriptor limit as far as allowed, and divides it.
    pub(super) fn raise_limit() -> Self {
        let limit = getrlimit(Resource::Nofile);
        let allowed = limit.current.unwrap_or(FILES_MAX);
        let wanted = limit.maximum.unwrap_or(FILES_MAX).min(FILES_MAX);
        let raised = Rlimit { current: Some(wanted), maximum: limit.maximum };
        if wanted > allowed && setrlimit(Resource::Nofile, raised).is_ok() {
            return Self::divide(wanted);
        }
        Self::divide(allowed)
    }

    fn divide(files: u64) -> Self {
        let table_files = (files / TABLE_FILES_DIVISOR).min(TABLE_FILES_MAX);
        let others = (files / OTHER_FILES_DIVISOR).min(OTHER_FILES_MAX);
        let connections = files.saturating_sub(2 * table_files + others);
        Self {
            table_files_max: u16::try_from(table_files).unwrap_or(u16::MAX),
            connections_max: usize::try_from(connections).unwrap_or(usize::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_leaves_file_descriptors_for_storage() {
        for (files, table_files_max, connections_max) in
            [(256, 64, 64), (1024, 256, 256), (4096, 512, 2048), (FILES_MAX, 512, 129_024)]
        {
            assert_eq!(FileBudget::divide(files), FileBudget { table_files_max, connections_max }, "{files}");
        }
    }

    #[test]
    fn soft_limit_is_raised_to_hard_limit() {
        let files = FileBudget::raise_limit();
        let limit = getrlimit(Resource::Nofile);
        let allowed = limit.maximum.unwrap_or(FILES_MAX).min(FILES_MAX);
        assert!(limit.current.is_none_or(|current| current >= allowed));
        assert_eq!(files, FileBudget::divide(limit.current.unwrap_or(FILES_MAX)));
    }
}
