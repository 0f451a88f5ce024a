//! Runs the build tools of the peer systems, and locates their sources and caches.

use crate::figures::print_progress;
use anyhow::{Context, Result, bail};
use quorate_cluster::Ports;
use std::{
    env, fs,
    io::ErrorKind,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const NODE_REMEDY: &str = "install Node.js 26 or newer, with npm";

/// Returns the cache directory for downloads and build outputs.
pub(crate) fn cache() -> Result<PathBuf> {
    path_from_env("QUORATE_PEERS")
}

/// Returns the path in an environment variable that `cargo xtask` sets.
pub(super) fn path_from_env(name: &str) -> Result<PathBuf> {
    let value = env::var_os(name);
    value.map(PathBuf::from).with_context(|| format!("{name} is not set: run this with `cargo xtask`"))
}

/// Returns the path of a directory of this package.
pub(crate) fn source(directory: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(directory)
}

/// Runs a program to completion, and returns its standard output. Its standard error is inherited.
pub(super) fn run(command: &mut Command, remedy: &str) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = match command.stdin(Stdio::null()).stderr(Stdio::inherit()).output() {
        Err(error) if error.kind() == ErrorKind::NotFound => bail!("{program} is missing: {remedy}"),
        output => output.with_context(|| format!("cannot start {program}"))?,
    };
    let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if !output.status.success() {
        print_progress(&stdout);
        bail!("{program} failed with {}: see its output", output.status);
    }
    Ok(stdout)
}

pub(super) fn port(ports: &Ports, index: u64) -> Result<u16> {
    Ok(ports.address(index).parse::<SocketAddr>()?.port())
}

/// Copies the `files` of an npm package to `directory`, and installs and builds it there, unless they are unchanged
/// and all `outputs` exist.
pub(super) fn build_npm(package: &str, files: &[&str], directory: &Path, outputs: &[&str]) -> Result<()> {
    let source = source(package);
    let is_copied = |file: &&str| fs::read(source.join(file)).ok() == fs::read(directory.join(file)).ok();
    if outputs.iter().all(|output| directory.join(output).exists()) && files.iter().all(is_copied) {
        return Ok(());
    }
    print_progress(&format!("installing {package}"));
    fs::remove_dir_all(directory).ok();
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))?;
    for file in files {
        fs::copy(source.join(file), directory.join(file)).with_context(|| format!("cannot copy {file}"))?;
    }
    for arguments in [&["ci", "--ignore-scripts", "--no-audit", "--no-fund"][..], &["run", "build"]] {
        run(Command::new("npm").current_dir(directory).args(arguments), NODE_REMEDY)?;
    }
    Ok(())
}

pub(super) fn node_version() -> Result<String> {
    run(Command::new("node").arg("--version"), NODE_REMEDY)
}

/// Returns a `go` command that runs in a directory of this package, and downloads modules to the cache.
fn go(directory: &str, arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new("go");
    command.current_dir(source(directory)).args(arguments).env("GOMODCACHE", cache()?.join("go-modules"));
    Ok(command)
}

/// Builds a Go program, and returns the version of its dependency `module`.
pub(super) fn build_go(directory: &str, module: &str, binary: &Path) -> Result<String> {
    const REMEDY: &str = "install Go 1.27 or newer, for example with `cargo xtask setup --go`";
    print_progress(&format!("building {module}: the first build takes minutes, later builds take seconds"));
    run(go(directory, &["build", "-modcacherw", "-o"])?.arg(binary).arg("."), REMEDY)?;
    run(&mut go(directory, &["list", "-m", "-f", "{{.Version}}", module])?, REMEDY)
}
