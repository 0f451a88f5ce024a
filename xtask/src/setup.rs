//! What the machine needs before anything is built.

use crate::{
    cargo::{self, say, succeeds},
    go, languages,
};
use anyhow::{Result, bail};
use std::process::Command;

/// Debian's packages beside gcc, and what shows that each is there.
const PACKAGES: [(&str, &str); 2] = [
    // RocksDB's C++.
    ("g++", "g++"),
    // bindgen, which reads RocksDB's header.
    ("libclang-dev", "libclang-dev"),
];

/// Installs what the server and plugins in Rust need and is missing, by apt when root; otherwise says which
/// line to run.
pub(crate) fn ready() -> Result<()> {
    let mut missing = missing_for_server();
    missing.extend(quorate_toolchain::rust::missing_packages());
    install(&missing)
}

/// The same for the server alone.
pub(crate) fn ready_for_server() -> Result<()> {
    install(&missing_for_server())
}

fn missing_for_server() -> Vec<&'static str> {
    PACKAGES.iter().filter(|(_, shown_by)| !is_there(shown_by)).map(|&(package, _)| package).collect()
}

/// Installs what plugins in other languages than Rust need, where that is possible; the languages of which
/// something is missing then are skipped, and nothing else.
pub(crate) fn languages() {
    for language in languages::ALL {
        if language.ready().is_ok() {
            continue;
        }
        let missing: Vec<&str> =
            language.packages.iter().copied().filter(|package| !installed(package)).collect();
        if let Err(error) = install(&missing) {
            say(&format!("plugins in {} cannot be built: {error:#}", language.title));
        }
    }
}

/// Installs those of the Debian packages that are missing.
pub(crate) fn ensure_installed(packages: &[&str]) -> Result<()> {
    install(&packages.iter().copied().filter(|package| !installed(package)).collect::<Vec<_>>())
}

fn is_there(shown_by: &str) -> bool {
    succeeds(Command::new(shown_by).arg("--version")) || installed(shown_by)
}

fn installed(package: &str) -> bool {
    Command::new("dpkg-query")
        .args(["--show", "--showformat=${Status}", package])
        .output()
        .is_ok_and(|output| output.status.success() && output.stdout.ends_with(b" installed"))
}

fn install(packages: &[&str]) -> Result<()> {
    if packages.is_empty() {
        return Ok(());
    }
    let line = format!("apt-get install --yes --no-install-recommends {}", packages.join(" "));
    if !is_root() {
        bail!("these packages are missing; run: sudo {line}");
    }
    say(&format!("installing {}", packages.join(", ")));
    update()?;
    let mut install = Command::new("apt-get");
    install.args(["install", "--yes", "--quiet", "--no-install-recommends"]).args(packages);
    cargo::run(install.env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Reads which packages there are, which only root may.
pub(crate) fn update() -> Result<()> {
    cargo::run(Command::new("apt-get").args(["update", "--quiet"]))
}

pub(crate) fn is_root() -> bool {
    Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout == b"0\n")
}

/// `cargo xtask setup`, and with `--go`.
pub(crate) fn run(with_go: bool) -> Result<()> {
    ready()?;
    languages();
    if with_go {
        go::install()?;
    }
    for language in languages::ALL {
        if let Err(why) = language.ready() {
            say(&format!("plugins in {} cannot be built here: {why}", language.title));
        }
    }
    say("all build dependencies are installed");
    Ok(())
}
