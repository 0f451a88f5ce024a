//! `cargo xtask check`: format, lints, documentation and dependencies.

use crate::{
    cargo::{self, cargo, say},
    clients::Libraries,
    components, console, place, setup, tools,
    workspaces::{self, cargo_on},
};
use anyhow::Result;
use std::{path::Path, process::Command, thread};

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
        let deny = scope.spawn(|| tools::find_or_install("cargo-deny", CARGO_DENY_VERSION));
        documentation()?;
        deny.join().expect("installing does not panic")
    })?;
    dependencies(&deny)?;
    console::check()?;
    Libraries::all().check()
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
        say("SKIPPED: the security advisory check, because github.com/rustsec is unreachable");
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
