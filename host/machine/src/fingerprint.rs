//! Identifies the engine build, and how it runs version 1 of the deterministic execution rules.

use crate::settings::TARGET;
use std::{env::consts, fmt};

/// The exact version of wasmtime that is linked. The manifest pins it, and a test compares it with the lock file.
pub const WASMTIME_VERSION: &str = "48.0.12";

/// Identifies how a node runs version 1 of the deterministic execution rules. All replicas of a group that
/// uses version 1 need the same fingerprint.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EngineFingerprint(String);

impl EngineFingerprint {
    /// Returns the fingerprint of the target that this binary was built for.
    ///
    /// The text must never change, because groups store it and released nodes compare it. It names the
    /// wasmtime release and the settings that defined version 1, not the wasmtime that is linked.
    pub(crate) fn for_target() -> Self {
        let target = TARGET.map_or_else(|| format!("{}-{}-native", consts::ARCH, consts::OS), str::to_owned);
        Self(format!("wasmtime-48.0.8/{target}/6f0cba947235a787"))
    }

    /// The fingerprint as the catalog stores it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for EngineFingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
