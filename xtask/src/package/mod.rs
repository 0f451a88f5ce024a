//! `cargo xtask package`: builds all files of a release.

mod crates;
mod debian;
mod libraries;
mod npm;
mod release_files;
mod sbom;
mod tarball;
#[cfg(test)]
mod tests;
mod tree;
mod wheel;

use crate::{cargo, helm, paths, release, setup};
use anyhow::{Context, Result, ensure};
use clap::Args;
use release_files::ReleaseFiles;
use std::{
    env, fs,
    path::{self, Path, PathBuf},
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};
use tree::Tree;

const PROGRAMS: [&str; 2] = ["quorate", "quorate-nacos"];
const VERSION: &str = env!("CARGO_PKG_VERSION");
const LICENSE: &str = env!("CARGO_PKG_LICENSE");
const SERVER_SUMMARY: &str = "A server that runs your code as a replicated state machine";

#[derive(Args)]
pub(crate) struct Arguments {
    /// Package the `quorate` and `quorate-nacos` in this directory instead of building a release
    #[arg(long, value_name = "DIRECTORY")]
    binaries: Option<PathBuf>,
    /// Where to write the packages [default: ~/.cache/quorate/packages]
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    /// Package only the client libraries and guest SDKs, which need no server build
    #[arg(long, conflicts_with_all = ["binaries", "verify"])]
    libraries: bool,
    /// Fail if a package cannot be built. Then install and run the wheel, the npm package and the Debian package,
    /// each in a clean debootstrap root (needs root and a Debian mirror)
    #[arg(long)]
    verify: bool,
    /// Create the clean root in this directory, or reuse the one that is there [default: a temporary directory]
    #[arg(long, value_name = "DIRECTORY", requires = "verify")]
    root: Option<PathBuf>,
}

/// The inputs that the server's packages share.
struct Build {
    /// The absolute path of the directory with the programs.
    binaries: PathBuf,
    /// The release as `--version` prints it, such as `0.5.0 (1a2b3c4d)`.
    release: String,
    /// The packages of the client libraries.
    libraries: Vec<PathBuf>,
}

/// Where and how packages are written.
struct Destination {
    /// The absolute path of an existing directory.
    directory: PathBuf,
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
    let to = Destination::new(&arguments.out.map_or_else(paths::packages, Ok)?)?;
    let mut files = ReleaseFiles::new(arguments.verify);
    let libraries = libraries::build(&to, &mut files)?;
    if arguments.libraries {
        return files.write_checksums(&to);
    }
    files.add("the Helm chart", chart(&to))?;
    files.add("the SBOM", sbom::build(&to))?;

    let binaries = match arguments.binaries {
        Some(binaries) => binaries,
        None => release::run().and_then(|()| paths::release())?,
    };
    let build = Build::new(&binaries, libraries)?;
    files.add("the tarball", tarball::build(&build, &to))?;
    let payload = Tree::payload(&build, ".")?;
    let installable = [
        files.add("the server's wheel", wheel::server(payload.root(), &to))?,
        files.add("the server's npm package", npm::server(payload.root(), &to))?,
        files.add("the Debian package", debian::build(&build, &to))?,
    ];
    files.write_checksums(&to)?;
    if arguments.verify {
        let mut verify = Command::new(source("verify.sh"));
        if let Some(root) = arguments.root {
            verify.arg("--root").arg(path::absolute(root)?);
        }
        cargo::run(verify.args(installable.into_iter().flatten()))?;
    }
    Ok(())
}

fn chart(to: &Destination) -> Result<PathBuf> {
    output(helm::command()?.args(["package", helm::CHART, "--destination"]).arg(&to.directory))?;
    Ok(to.directory.join(format!("quorate-{VERSION}.tgz")))
}

impl Destination {
    fn new(directory: &Path) -> Result<Self> {
        fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))?;
        Ok(Self { directory: path::absolute(directory)?, timestamp: timestamp()?, compress: true })
    }

    /// Copies a finished package here, and returns its new path.
    fn copy(&self, file: &Path) -> Result<PathBuf> {
        let copy = self.directory.join(file.file_name().unwrap_or_default());
        fs::copy(file, &copy).with_context(|| format!("cannot copy {}", file.display()))?;
        Ok(copy)
    }
}

impl Build {
    /// Fails unless both programs run on this machine and are of the same release, with the checkout's version.
    fn new(binaries: &Path, libraries: Vec<PathBuf>) -> Result<Self> {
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
        ensure!(
            release.split(' ').next() == Some(VERSION),
            "quorate is {release} but this checkout is {VERSION}; package it from its own checkout"
        );
        Ok(Self { binaries, release, libraries })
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
