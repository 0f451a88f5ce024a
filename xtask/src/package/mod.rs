//! `cargo xtask package`: a tarball and a Debian package, built from the binaries and the files in `packaging/`.

mod debian;
mod tarball;
#[cfg(test)]
mod tests;
mod tree;

use crate::{
    cargo::{self, print_progress},
    paths, release, setup,
};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::{
    env, fs,
    path::{self, Path, PathBuf},
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

const PROGRAMS: [&str; 2] = ["quorate", "quorate-nacos"];

#[derive(Args)]
pub(crate) struct Arguments {
    /// Package the `quorate` and `quorate-nacos` in this directory instead of building a release
    #[arg(long, value_name = "DIRECTORY")]
    binaries: Option<PathBuf>,
    /// Where to write the packages [default: ~/.cache/quorate/packages]
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    /// Then check the Debian package with lintian, install it in a clean debootstrap root and run it there (needs
    /// root and a Debian mirror)
    #[arg(long)]
    verify: bool,
}

/// The inputs that both package formats share.
struct Build {
    /// The absolute path of the directory with the programs.
    binaries: PathBuf,
    /// The release as `--version` prints it, such as `0.4.0 (1a2b3c4d)`.
    release: String,
    /// The modification time of all packaged files, in seconds since the Unix epoch.
    timestamp: u64,
    /// Whether to compress the packages. Off in tests, where compression would take most of the time.
    compress: bool,
}

pub(crate) fn run(arguments: Arguments) -> Result<()> {
    if arguments.verify {
        ensure!(setup::is_root(), "--verify must run as root, because it uses debootstrap and chroot");
        setup::ensure_installed(&["debootstrap", "dpkg-dev", "lintian"])?;
    }
    let binaries = match arguments.binaries {
        Some(binaries) => binaries,
        None => release::run().and_then(|()| paths::release())?,
    };
    let build = Build::new(&binaries)?;
    let out = path::absolute(arguments.out.map_or_else(paths::packages, Ok)?)?;
    fs::create_dir_all(&out).with_context(|| format!("cannot create {}", out.display()))?;

    print_progress(&format!("wrote {}", tarball::build(&build, &out)?.display()));
    if !debian::has_tools() {
        print_progress(
            "SKIPPED: the Debian package, because dpkg-shlibdeps (package dpkg-dev) is not installed",
        );
        return Ok(());
    }
    let package = debian::build(&build, &out)?;
    print_progress(&format!("wrote {}", package.display()));
    if arguments.verify {
        cargo::run(Command::new(source("verify.sh")).arg(&package))?;
    }
    Ok(())
}

impl Build {
    /// Fails unless both programs run on this machine and are of the same release.
    fn new(binaries: &Path) -> Result<Self> {
        let binaries = path::absolute(binaries)?;
        let [node, gateway] = PROGRAMS.map(|program| {
            let version = output(Command::new(binaries.join(program)).arg("--version"))?;
            let release = version.trim().strip_prefix(&format!("{program} ")).map(str::to_owned);
            release.with_context(|| format!("{program} --version printed {version:?}"))
        });
        let (release, gateway) = (node?, gateway?);
        ensure!(
            release == gateway,
            "quorate is {release} but quorate-nacos is {gateway}; build both together"
        );
        Ok(Self { binaries, release, timestamp: timestamp()?, compress: true })
    }

    /// Returns the release without its commit hash.
    fn version(&self) -> &str {
        self.release.split_once(' ').map_or(&self.release, |(version, _)| version)
    }
}

/// Returns `SOURCE_DATE_EPOCH` or the time of the last commit, so that packages are reproducible.
fn timestamp() -> Result<u64> {
    if let Ok(value) = env::var("SOURCE_DATE_EPOCH") {
        return value
            .parse()
            .with_context(|| format!("SOURCE_DATE_EPOCH is {value:?}, not a number of seconds"));
    }
    match output(Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(paths::checkout())) {
        Ok(committed) => Ok(committed.trim().parse()?),
        Err(_) => Ok(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs()),
    }
}

/// Returns the path of a file in `packaging/`.
fn source(name: &str) -> PathBuf {
    paths::checkout().join("packaging").join(name)
}

/// Runs a program and returns its standard output. The error includes its standard error.
fn output(command: &mut Command) -> Result<String> {
    let program = Path::new(command.get_program()).display().to_string();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} failed with {}: {}", output.status, errors.trim());
    String::from_utf8(output.stdout).with_context(|| format!("the output of {program} is not UTF-8"))
}
