//! `cargo xtask release`: builds an optimized `quorate` and `quorate-nacos`, with their debug line tables in
//! separate files.

use crate::{
    cargo::{self, print_progress},
    paths,
    profile::Profile,
    setup,
};
use anyhow::{Context, Result};
use std::{fs, process::Command};

const BINARIES: [&str; 2] = ["quorate", "quorate-nacos"];

pub(crate) fn run() -> Result<()> {
    setup::ensure_server_dependencies()?;
    print_progress("building an optimized quorate: about an hour on two 2.0 GHz cores");
    cargo::run(&mut Profile::Release.build()?)?;
    let directory = paths::release()?;
    fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    for binary in BINARIES {
        // The binary links to its debug file by name, and tools look for that file in the binary's directory.
        let (built, debug_file) = (Profile::Release.binary(binary)?, format!("{binary}.debug"));
        let objcopy = |arguments: &[&str], file: &str| {
            let mut objcopy = Command::new("objcopy");
            cargo::run(objcopy.current_dir(&directory).args(arguments).arg(&built).arg(file))
        };
        objcopy(&["--only-keep-debug", "--compress-debug-sections"], &debug_file)?;
        objcopy(&["--strip-debug", &format!("--add-gnu-debuglink={debug_file}")], binary)?;
        let stripped = directory.join(binary);
        let size = stripped.metadata().with_context(|| format!("cannot read {}", stripped.display()))?.len();
        let megabytes = size.div_ceil(1_000_000);
        print_progress(&format!("{binary} ({megabytes} MB) and {debug_file} are in {}", directory.display()));
    }
    Ok(())
}
