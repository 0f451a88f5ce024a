//! `cargo xtask check`: checks formatting, lints, documentation and dependencies.

use crate::{
    availability::{or_skip, unavailable},
    build_copy,
    cargo::{self, cargo, print_progress},
    clients::Libraries,
    components, conda, console, helm, paths, setup, tools,
    workspaces::{self, cargo_for},
};
use anyhow::Result;
use quorate_toolchain::{TARGET, rust::Toolchain};
use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

const CARGO_DENY_VERSION: &str = "0.19.0";
const ACTIONLINT_VERSION: &str = "1.7.12";
const CPPCHECK_VERSION: &str = "2.20.1";
const SHELLCHECK_VERSION: &str = "0.11.0";

const DENY_WARNINGS: &str = "-Dwarnings";
/// Separates the arguments in `CLIPPY_ARGS`.
const CLIPPY_SEPARATOR: &str = "__CLIPPY_HACKERY__";
/// Clippy's defaults, because wit-bindgen's output does not meet the stricter lints that the native pass applies.
const WEBASSEMBLY_LINTS: [&str; 4] =
    [DENY_WARNINGS, "-Aclippy::pedantic", "-Aclippy::unwrap_used", "-Aunfulfilled_lint_expectations"];
/// The packages that have code only for WebAssembly, each after the manifest of its workspace.
const WEBASSEMBLY_PACKAGES: [(&str, &str); 4] = [
    (workspaces::MAIN, "quorate-guest"),
    ("guest-sdk/rust-typed/Cargo.toml", "quorate-typed"),
    ("plugins/Cargo.toml", "kv"),
    ("tests/support/plugins/Cargo.toml", "faulty"),
];

pub(crate) fn run() -> Result<()> {
    workspaces::format(&["--check"])?;
    components::check()?;
    setup::ensure_dependencies()?;
    for manifest in workspaces::all() {
        let arguments = ["--locked", "--workspace", "--all-targets", "--", DENY_WARNINGS];
        cargo::run(cargo_for(manifest, "clippy", &arguments)?.env("CARGO_TERM_PROGRESS_WHEN", "never"))?;
    }
    or_skip("the lints of Rust code for WebAssembly", lint_for_webassembly())?;
    check_documentation()?;
    check_dependencies(&tools::install_pinned("cargo-deny", CARGO_DENY_VERSION)?)?;
    or_skip("the Helm chart's lints", helm::lint())?;
    or_skip("the lints of scripts and workflows", lint_scripts())?;
    or_skip("the lints of C code", lint_c())?;
    console::check()?;
    Libraries::all().check()
}

/// Lints the code under `cfg(target_arch = "wasm32")`, with the compiler that builds plugins.
fn lint_for_webassembly() -> Result<()> {
    let toolchain = Toolchain::find(paths::checkout())?;
    let driver = toolchain.rustc().with_file_name("clippy-driver");
    if !driver.exists() {
        setup::ensure_installed(&["rust-web-clippy"]).map_err(|error| unavailable(format!("{error:#}")))?;
    }
    let sysroot = toolchain.private_sysroot(&mut |progress| print_progress(&progress.to_string()))?;
    let flags = sysroot.map_or_default(|path| format!("--sysroot={}", path.display()));
    for (manifest, package) in WEBASSEMBLY_PACKAGES {
        cargo::run(
            Command::new(toolchain.cargo())
                .current_dir(paths::checkout())
                .args([
                    "check",
                    "--locked",
                    "--target",
                    TARGET,
                    "--manifest-path",
                    manifest,
                    "--package",
                    package,
                ])
                .env("CARGO_TARGET_DIR", paths::secondary_target()?.join("lint"))
                .env("CARGO_ENCODED_RUSTFLAGS", &flags)
                .env("RUSTC", toolchain.rustc())
                .env("RUSTC_WORKSPACE_WRAPPER", &driver)
                .env("CLIPPY_ARGS", WEBASSEMBLY_LINTS.join(CLIPPY_SEPARATOR)),
        )?;
    }
    Ok(())
}

/// Returns the path of a program from conda-forge.
fn install(name: &str, version: &str) -> Result<PathBuf> {
    match conda::install(name, version) {
        Ok(programs) => Ok(programs.join(name)),
        Err(error) => Err(unavailable(format!("cannot install {name} from conda-forge: {error:#}"))),
    }
}

fn lint_c() -> Result<()> {
    let cppcheck = install("cppcheck", CPPCHECK_VERSION)?;
    // An installation that was moved finds its data only next to the program.
    let data = cppcheck.with_file_name("cfg");
    if !data.exists() {
        symlink("../share/Cppcheck/cfg", data)?;
    }
    cargo::run(
        Command::new(cppcheck)
            .current_dir(paths::checkout())
            .args([
                "--quiet",
                "--enable=warning,portability",
                "--inline-suppr",
                "--error-exitcode=1",
                "-Iguest-sdk/c",
                "-Iguest-sdk/c/quorate",
            ])
            .args(build_copy::with_extensions(&["c", "cc"])?),
    )
}

fn is_shell_script(path: &Path) -> bool {
    fs::read_to_string(paths::checkout().join(path)).is_ok_and(|text| {
        text.lines().next().is_some_and(|line| line.starts_with("#!") && line.contains("sh"))
    })
}

fn lint_scripts() -> Result<()> {
    let shellcheck = install("shellcheck", SHELLCHECK_VERSION)?;
    let scripts = build_copy::with_extensions(&["", "sh"])?.into_iter().filter(|path| is_shell_script(path));
    cargo::run(Command::new(&shellcheck).current_dir(paths::checkout()).args(scripts))?;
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
            .env("CLIPPY_ARGS", format!("{DENY_WARNINGS}{CLIPPY_SEPARATOR}"));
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
    for manifest in workspaces::audited() {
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
