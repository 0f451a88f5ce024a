//! `cargo xtask setup`: installs the system packages that builds require.

use crate::{
    cargo::{self, print_progress, succeeds},
    go, languages,
};
use anyhow::{Result, bail};
use std::process::Command;

/// The Debian packages that the server needs besides gcc, each with the program or package that indicates its
/// presence.
const PACKAGES: [(&str, &str); 2] = [
    // Compiles RocksDB.
    ("g++", "g++"),
    // Required by bindgen, which parses RocksDB's header.
    ("libclang-dev", "libclang-dev"),
];

/// Installs the missing dependencies of the server and of Rust plugins with apt. Without root, fails with the
/// command to run.
pub(crate) fn ensure_dependencies() -> Result<()> {
    let mut missing = missing_for_server();
    missing.extend(quorate_toolchain::rust::missing_packages());
    install(&missing)
}

/// Installs the missing dependencies of the server only.
pub(crate) fn ensure_server_dependencies() -> Result<()> {
    install(&missing_for_server())
}

fn missing_for_server() -> Vec<&'static str> {
    PACKAGES.iter().filter(|(_, indicator)| !is_available(indicator)).map(|&(package, _)| package).collect()
}

/// Installs the missing dependencies of these plugin languages, if possible. A failure only causes that
/// language to be skipped.
pub(crate) fn install_language_dependencies(names: &[&str]) {
    for language in languages::ALL.iter().filter(|language| names.contains(&language.name)) {
        if language.check_toolchain().is_ok() {
            continue;
        }
        let missing: Vec<&str> =
            language.packages.iter().copied().filter(|package| !is_installed(package)).collect();
        if let Err(error) = install(&missing) {
            print_progress(&format!("plugins in {} cannot be built: {error:#}", language.title));
        }
    }
}

/// Installs the given Debian packages, unless they are installed already.
pub(crate) fn ensure_installed(packages: &[&str]) -> Result<()> {
    install(&packages.iter().copied().filter(|package| !is_installed(package)).collect::<Vec<_>>())
}

fn is_available(indicator: &str) -> bool {
    succeeds(Command::new(indicator).arg("--version")) || is_installed(indicator)
}

fn is_installed(package: &str) -> bool {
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
    print_progress(&format!("installing {}", packages.join(", ")));
    update_package_lists()?;
    let mut install = Command::new("apt-get");
    install.args(["install", "--yes", "--quiet", "--no-install-recommends"]).args(packages);
    cargo::run(install.env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Runs `apt-get update`, which requires root.
pub(crate) fn update_package_lists() -> Result<()> {
    cargo::run(Command::new("apt-get").args(["update", "--quiet"]))
}

pub(crate) fn is_root() -> bool {
    Command::new("id").arg("-u").output().is_ok_and(|output| output.stdout == b"0\n")
}

/// Runs `cargo xtask setup`. `with_go` also installs Go.
pub(crate) fn run(with_go: bool) -> Result<()> {
    ensure_dependencies()?;
    install_language_dependencies(&languages::names());
    if with_go {
        go::install()?;
    }
    for language in languages::ALL {
        if let Err(reason) = language.check_toolchain() {
            print_progress(&format!("plugins in {} cannot be built here: {reason}", language.title));
        }
    }
    print_progress("all build dependencies are installed");
    Ok(())
}
