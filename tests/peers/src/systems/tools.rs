//! The programs that build peers, and where they put what they download and make.

use crate::figures::say;
use anyhow::{Context, Result, bail};
use std::{
    env,
    io::ErrorKind,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The folder for all that can be made again.
pub(crate) fn cache() -> Result<PathBuf> {
    variable("QUORATE_PEERS")
}

/// What `cargo xtask` names in the environment.
pub(super) fn variable(name: &str) -> Result<PathBuf> {
    let value = env::var_os(name);
    value.map(PathBuf::from).with_context(|| format!("{name} is not set: run this with `cargo xtask`"))
}

/// A folder of this package.
pub(crate) fn source(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)
}

/// Runs a program to its end, and returns what it prints. Its other output goes to the person who waits.
pub(super) fn run(command: &mut Command, remedy: &str) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = match command.stdin(Stdio::null()).stderr(Stdio::inherit()).output() {
        Err(error) if error.kind() == ErrorKind::NotFound => bail!("{program} is missing: {remedy}"),
        output => output.with_context(|| format!("cannot start {program}"))?,
    };
    let said = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if !output.status.success() {
        say(&said);
        bail!("{program} failed with {}: see its output", output.status);
    }
    Ok(said)
}

/// Go in a folder of this package, with its modules in the cache.
fn go(folder: &str, arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new("go");
    command.current_dir(source(folder)).args(arguments).env("GOMODCACHE", cache()?.join("go-modules"));
    Ok(command)
}

/// Builds a program in Go, and returns the version of the module that it is there for.
pub(super) fn build_go(folder: &str, module: &str, binary: &Path) -> Result<String> {
    const REMEDY: &str = "install Go 1.26 or newer, for example with `cargo xtask setup --go`";
    say(&format!("building {module}: the first build takes minutes, later builds take seconds"));
    run(go(folder, &["build", "-modcacherw", "-o"])?.arg(binary).arg("."), REMEDY)?;
    run(&mut go(folder, &["list", "-m", "-f", "{{.Version}}", module])?, REMEDY)
}
