//! `cargo xtask check`: checks formatting, lints, documentation and dependencies.

use crate::{
    availability::{or_skip, unavailable},
    cargo::{self, cargo},
    clients::Libraries,
    components, conda, console, helm, paths, setup, tools,
    workspaces::{self, cargo_for},
};
use anyhow::Result;
use std::{path::Path, process::Command};

const CARGO_DENY_VERSION: &str = "0.19.0";
const ACTIONLINT_VERSION: &str = "1.7.12";
const SHELLCHECK_VERSION: &str = "0.11.0";

const DENY_WARNINGS: &str = "-Dwarnings";

pub(crate) fn run() -> Result<()> {
    workspaces::format(&["--check"])?;
    components::check()?;
    setup::ensure_dependencies()?;
    for manifest in workspaces::all() {
        let arguments = ["--locked", "--workspace", "--all-targets", "--", DENY_WARNINGS];
        cargo::run(cargo_for(manifest, "clippy", &arguments)?.env("CARGO_TERM_PROGRESS_WHEN", "never"))?;
    }
    check_documentation()?;
    check_dependencies(&tools::install_pinned("cargo-deny", CARGO_DENY_VERSION)?)?;
    or_skip("the Helm chart's lints", helm::lint())?;
    or_skip("the release scripts' lints", check_release_scripts())?;
    console::check()?;
    Libraries::all().check()
}

fn check_release_scripts() -> Result<()> {
    let install = |name: &str, version| match conda::install(name, version) {
        Ok(programs) => Ok(programs.join(name)),
        Err(error) => Err(unavailable(format!("cannot install {name} from conda-forge: {error:#}"))),
    };
    let shellcheck = install("shellcheck", SHELLCHECK_VERSION)?;
    cargo::run(Command::new(&shellcheck).current_dir(paths::checkout()).arg("packaging/verify.sh"))?;
    let mut actionlint = Command::new(install("actionlint", ACTIONLINT_VERSION)?);
    actionlint.current_dir(paths::checkout()).arg("-shellcheck").arg(shellcheck);
    cargo::run(actionlint.args([".github/workflows/release.yml", ".github/workflows/tests.yml"]))
}

fn check_documentation() -> Result<()> {
    let arguments = ["--locked", "--workspace", "--no-deps", "--document-private-items"];
    let mut command = cargo("doc", &arguments)?;
    // With the environment that `cargo clippy` sets, Cargo reuses clippy's metadata instead of checking every crate again.
    let sysroot = cargo::output(Command::new("rustc").args(["--print", "sysroot"]))?;
    let driver = Path::new(sysroot.trim()).join("bin/clippy-driver");
    if driver.exists() {
        command
            .env("RUSTC_WORKSPACE_WRAPPER", driver)
            .env("CLIPPY_ARGS", format!("{DENY_WARNINGS}__CLIPPY_HACKERY__"));
    }
    command.env("RUSTDOC", paths::checkout().join("xtask/lint-rustdoc"));
    cargo::run(command.env("RUSTDOCFLAGS", DENY_WARNINGS))
}

fn check_dependencies(deny: &Path) -> Result<()> {
    let mut checks = vec!["bans", "licenses", "sources"];
    // The advisory database is a Git repository that must be fetched, so this check is skipped if it is
    // unreachable.
    if advisories_are_reachable() {
        checks.push("advisories");
    } else {
        quorate_skip::report_skipped("the security advisory check", "github.com/rustsec is unreachable");
    }
    for manifest in workspaces::all() {
        let mut command = Command::new(deny);
        command.current_dir(paths::checkout()).args(["--manifest-path", manifest, "--locked"]);
        cargo::run(command.args(["check", "--config", "deny.toml"]).args(&checks))?;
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
