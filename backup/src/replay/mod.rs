//! Replays a group from an archive, with the real engine and scratch space on disk.
//!
//! Restores use [`state_at`], and verification uses [`verify_history`]. Debugging tools call [`run`], and
//! then use the blocking methods of [`ReplayContext`]. Memory use does not depend on the size of a store or
//! the length of a log.

mod base;
mod bisect;
mod compare;
mod context;
mod cursor;
mod dependencies;
mod error;
mod importable;
mod machine;
mod plugins;
mod scratch;
mod spool;
#[cfg(test)]
mod tests;
mod timeline;
mod verify;

pub(crate) use base::{fallback_warning, older_base};
pub use bisect::{Bisection, Change, SearchMode};
pub use compare::Comparison;
pub use context::{ReplayContext, run};
pub use cursor::Replay;
pub(crate) use dependencies::read_dependencies;
pub use importable::{ImportableState, state_at};
pub use scratch::Scratch;
pub(crate) use timeline::read_timeline;
pub use verify::{ReplayVerification, verify_history};

use quorate_machine::{CodeCacheConfig, Diagnostics, Engine};
use std::path::PathBuf;

/// The local resources that a replay uses.
#[derive(Clone, Debug, Default)]
pub struct ReplayOptions {
    /// An existing directory for temporary data. See [`Scratch::new`] for the default.
    pub scratch: Option<PathBuf>,
    /// Keeps compiled plugins between replays. An unusable cache is skipped.
    pub code_cache: Option<CodeCacheConfig>,
    /// Explains traps, and can profile the replay. An existing engine ignores it.
    pub diagnostics: Option<Diagnostics>,
    /// An existing engine, with its own cache and limits. By default, each replay starts its own engine.
    pub engine: Option<Engine>,
}

/// The entries `after + 1..=last` of one restorable range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The index of the starting state.
    pub after: u64,
    /// The index of the last entry.
    pub last: u64,
}

impl Span {
    /// The number of entries.
    #[must_use]
    pub fn entries(self) -> u64 {
        self.last.saturating_sub(self.after)
    }
}
