//! The optimized Cargo profiles. They are built in the repository itself, because their binaries name the commit,
//! and benchmarks write their results there.

use crate::{
    cargo::{self, cargo, plain_cargo},
    paths, rocksdb, stamp,
};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Profile {
    /// Almost as fast as a release, and rebuilt in minutes.
    Optimized,
    /// What users get, and what published figures measure.
    Release,
}

impl Profile {
    /// Returns the command that builds `quorate` and `quorate-nacos`.
    pub(crate) fn build(self) -> Result<Command> {
        self.forget_other_clone()?;
        let mut build = match self {
            Self::Optimized => cargo("build", &[])?,
            Self::Release => {
                // Line tables serve backtraces and profilers. `cargo install` and the container image do without.
                let mut build =
                    plain_cargo("build", &["--config", "profile.release.debug='line-tables-only'"])?;
                rocksdb::provide_bundled(&mut build)?;
                build
            }
        };
        build.args(["--locked", "--profile", self.name(), cargo::SERVER, "--bins"]);
        Ok(build)
    }

    /// Returns the path of a built program.
    pub(crate) fn binary(self, name: &str) -> Result<PathBuf> {
        Ok(paths::target()?.join(self.name()).join(name))
    }

    /// Discards the local crates if another clone has built them, because Cargo compares only timestamps.
    fn forget_other_clone(self) -> Result<()> {
        stamp::run_if_changed(
            &self.binary("clone.stamp")?,
            &paths::repository().to_string_lossy(),
            [],
            || cargo::run(&mut plain_cargo("clean", &["--workspace", "--profile", self.name()])?),
        )
    }

    fn name(self) -> &'static str {
        match self {
            Self::Optimized => "optimized",
            Self::Release => "release",
        }
    }
}
