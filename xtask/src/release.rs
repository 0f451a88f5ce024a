//! `cargo xtask release`: builds an optimized `quorate` and `quorate-nacos`, with their debug line tables in
//! separate files.

use crate::{
    cargo::{self, cargo, say},
    place, setup,
};
use anyhow::{Context, Result};
use std::{fs, process::Command};

/// Cargo arguments that add line tables for backtraces and profilers. They are not in the profile, because
/// other release builds do not need them.
pub(crate) const WITH_LINES: [&str; 2] = ["--config", "profile.release.debug='line-tables-only'"];

const BINARIES: [&str; 2] = ["quorate", "quorate-nacos"];

pub(crate) fn run() -> Result<()> {
    setup::ready()?;
    say("building an optimized quorate: about 20 minutes on 2 cores");
    cargo::run(cargo("build", &["--locked", "--release", "--package", "quorate-server"])?.args(WITH_LINES))?;
    let folder = place::release()?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    for binary in BINARIES {
        // The binary links to its debug file by name, and tools look for that file in the binary's directory.
        let (built, lines) = (place::released_binary(binary)?, format!("{binary}.debug"));
        let objcopy = |arguments: &[&str], file: &str| {
            let mut objcopy = Command::new("objcopy");
            cargo::run(objcopy.current_dir(&folder).args(arguments).arg(&built).arg(file))
        };
        objcopy(&["--only-keep-debug", "--compress-debug-sections"], &lines)?;
        objcopy(&["--strip-debug", &format!("--add-gnu-debuglink={lines}")], binary)?;
        let stripped = folder.join(binary);
        let size = stripped.metadata().with_context(|| format!("cannot read {}", stripped.display()))?.len();
        let megabytes = size.div_ceil(1_000_000);
        say(&format!("{binary} ({megabytes} MB) and {lines} are in {}", folder.display()));
    }
    Ok(())
}
