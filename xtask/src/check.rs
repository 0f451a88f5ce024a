//! `cargo xtask check`: format, lints, documentation and dependencies.

use crate::{
    cargo::{self, cargo, plain_cargo, say},
    components, place, setup,
    workspaces::{self, cargo_on},
};
use anyhow::Result;
use std::{
    path::{Path, PathBuf},
    process::Command,
    thread,
};

/// The version of cargo-deny that is installed when the machine has none.
const CARGO_DENY_VERSION: &str = "0.20.2";

pub(crate) fn run() -> Result<()> {
    workspaces::format(&["--check"])?;
    components::check()?;
    setup::ready()?;
    for manifest in workspaces::all() {
        let arguments = ["--locked", "--workspace", "--all-targets", "--", "--deny", "warnings"];
        cargo::run(cargo_on(manifest, "clippy", &arguments)?.env("CARGO_TERM_PROGRESS_WHEN", "never"))?;
    }
    // Most of the time one crate at a time writes into the index of the documentation, which leaves a core idle.
    let deny = thread::scope(|scope| {
        let deny = scope.spawn(cargo_deny);
        documentation()?;
        deny.join().expect("installing does not panic")
    })?;
    dependencies(&deny)
}

fn documentation() -> Result<()> {
    let arguments = ["--locked", "--workspace", "--no-deps", "--document-private-items"];
    cargo::run(cargo("doc", &arguments)?.env("RUSTDOCFLAGS", "--deny warnings"))
}

fn dependencies(deny: &Path) -> Result<()> {
    let mut checks = vec!["bans", "licenses", "sources"];
    // The advisories are a git repository that has to be fetched: the only check that may be skipped, and only
    // where it cannot be reached.
    if advisories_are_reachable() {
        checks.push("advisories");
    } else {
        say("SKIPPED: advisories of the dependencies, because github.com/rustsec cannot be reached");
    }
    for manifest in workspaces::all() {
        let mut command = Command::new(deny);
        command.current_dir(place::checkout()).args(["--manifest-path", manifest, "--locked"]);
        cargo::run(command.args(["--config", "deny.toml", "check"]).args(&checks))?;
    }
    Ok(())
}

fn advisories_are_reachable() -> bool {
    const SECONDS_MAX: &str = "20";
    cargo::succeeds(
        Command::new("timeout")
            .args([SECONDS_MAX, "git", "ls-remote", "--exit-code"])
            .args(["https://github.com/rustsec/advisory-db", "HEAD"])
            .env("GIT_TERMINAL_PROMPT", "0"),
    )
}

/// cargo-deny of the machine, or our own in the cache.
fn cargo_deny() -> Result<PathBuf> {
    if cargo::succeeds(Command::new("cargo-deny").arg("--version")) {
        return Ok("cargo-deny".into());
    }
    let root = place::cache()?.join("tools");
    let binary = root.join("bin/cargo-deny");
    if !cargo::succeeds(Command::new(&binary).arg("--version")) {
        cargo::run(
            plain_cargo("install", &["cargo-deny", "--locked", "--version", CARGO_DENY_VERSION, "--root"])?
                .arg(&root)
                .env("CARGO_TARGET_DIR", place::cache()?.join("tools-target"))
                // It runs for seconds: optimising it would take minutes.
                .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
                .env("CARGO_PROFILE_RELEASE_LTO", "off"),
        )?;
    }
    Ok(binary)
}
