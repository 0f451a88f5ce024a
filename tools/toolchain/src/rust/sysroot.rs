//! Builds the standard library for WebAssembly from its sources, once for each compiler.
//!
//! Debian packages the compiler and the library's sources, but no build of the library for this target. A
//! sysroot is built under a lock in a temporary directory, and then renamed into place, so an existing
//! sysroot is always complete.

use super::cargo::{cargo_home, run};
use super::toolchain::has_standard_library;
use crate::TARGET;
use crate::cache::{Cache, create_directory};
use crate::command::clean_command;
use crate::error::{BuildError, SysrootError};
use crate::programs::capture_stdout;
use crate::progress::Progress;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Part of the cache key. Increment it when the build procedure changes, to invalidate cached sysroots.
const RECIPE_VERSION: u32 = 2;

/// The tools and sources from which a sysroot is built.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SysrootInputs<'a> {
    pub(crate) rustc: &'a Path,
    pub(crate) cargo: &'a Path,
    /// The output of `rustc -vV`.
    pub(crate) version: &'a str,
    /// The `library` directory of the Rust sources.
    pub(crate) library: &'a Path,
    /// The compiler's own sysroot.
    pub(crate) sysroot: &'a Path,
}

/// Returns the path of this compiler's private sysroot, and builds it if necessary.
pub(crate) fn prepare(
    inputs: &SysrootInputs<'_>,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<PathBuf, BuildError> {
    let directory = cache.directory("wasm-sysroot");
    let name = cache_key(inputs.version, package_version(inputs.rustc).as_deref());
    let sysroot = directory.join(&name);
    if is_complete(&sysroot) {
        return Ok(sysroot);
    }
    let _lock = Cache::lock(&directory.join(format!("{name}.lock")), progress)?;
    // The previous holder of the lock may have built the sysroot.
    if is_complete(&sysroot) {
        return Ok(sysroot);
    }
    progress(Progress::BuildingSysroot);
    let build_directory = directory.join(format!("{name}.building"));
    remove(&build_directory)?;
    remove(&sysroot)?;
    build(inputs, &build_directory, progress)?;
    let built = build_directory.join("sysroot");
    fs::rename(&built, &sysroot).map_err(|error| io_error("rename", &built, error))?;
    remove(&build_directory)?;
    Ok(sysroot)
}

fn is_complete(sysroot: &Path) -> bool {
    has_standard_library(&sysroot.join("lib/rustlib").join(TARGET))
}

/// Returns the directory name of a compiler's sysroot. It includes the commit and the package version,
/// because different builds of the same release cannot share a sysroot.
fn cache_key(version: &str, package: Option<&str>) -> String {
    let line = |name: &str| {
        version.lines().find_map(|line| line.strip_prefix(name)).map_or("unknown", str::trim).to_owned()
    };
    let commit: String = line("commit-hash:").chars().take(12).collect();
    let release = package.map_or_else(|| line("release:"), str::to_owned);
    let sanitize = |character: char| {
        if character.is_ascii_alphanumeric() || ".+-~".contains(character) { character } else { '_' }
    };
    format!("{commit}-{}-r{RECIPE_VERSION}", release.chars().map(sanitize).collect::<String>())
}

/// Returns the version of the Debian package that contains `rustc`.
fn package_version(rustc: &Path) -> Option<String> {
    let owner = capture_stdout(Command::new("dpkg-query").arg("--search").arg(rustc)).ok()?;
    let package = owner.split([':', ',']).next()?;
    capture_stdout(Command::new("dpkg-query").args(["--show", "--showformat=${Version}", package])).ok()
}

/// Builds a sysroot in the subdirectory `sysroot` of `build_directory`.
fn build(
    inputs: &SysrootInputs<'_>,
    build_directory: &Path,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<(), BuildError> {
    let library = build_directory.join("library");
    copy_directory(inputs.library, &library)?;
    let target = build_directory.join("target");
    // Keep the cache's location out of panic messages.
    let mut flags = vec![
        "-Zforce-unstable-if-unmarked".to_owned(),
        "-Cembed-bitcode=yes".to_owned(),
        format!("--remap-path-prefix={}=/rust/library", library.display()),
    ];
    if let Some(home) = cargo_home() {
        flags.push(format!("--remap-path-prefix={}=/cargo", home.display()));
    }
    let mut command = clean_command(inputs.cargo);
    command
        .args(["build", "--release", "--locked", "--target", TARGET, "--no-default-features"])
        .args(["--features", "panic-unwind,compiler-builtins-mem", "--message-format=json"])
        .arg("--manifest-path")
        .arg(library.join("sysroot/Cargo.toml"))
        // Enable the unstable features that the standard library uses. This is safe, because it is built by
        // the compiler of its own release.
        .env("RUSTC_BOOTSTRAP", "1")
        .env("RUSTC", inputs.rustc)
        .env("CARGO_TARGET_DIR", &target)
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"))
        .current_dir(&library);
    let outcome = run(&mut command, &mut |artifact| progress(Progress::SysrootCrate(&artifact.name)))
        .map_err(|error| io_error("run", inputs.cargo, error))?;
    if !outcome.success {
        let compiler = inputs.version.lines().next().unwrap_or("the compiler").to_owned();
        return Err(SysrootError::Compile { compiler, output: outcome.output }.into());
    }
    let libraries = build_directory.join("sysroot/lib/rustlib");
    let installed = libraries.join(TARGET).join("lib");
    create_directory(&installed)?;
    let built = target.join(TARGET).join("release/deps");
    for entry in fs::read_dir(&built).map_err(|error| io_error("read", &built, error))? {
        let path = entry.map_err(|error| io_error("read", &built, error))?.path();
        if let (Some(name), true) =
            (path.file_name(), path.extension().is_some_and(|extension| extension == "rlib"))
        {
            fs::copy(&path, installed.join(name)).map_err(|error| io_error("copy", &path, error))?;
        }
    }
    link_host_libraries(inputs, &libraries)
}

/// Links the host's libraries into the sysroot, because build scripts and procedural macros are compiled for
/// this machine.
fn link_host_libraries(inputs: &SysrootInputs<'_>, libraries: &Path) -> Result<(), BuildError> {
    let Some(host) = inputs.version.lines().find_map(|line| line.strip_prefix("host: ")) else {
        return Ok(());
    };
    let (from, to) = (inputs.sysroot.join("lib/rustlib").join(host), libraries.join(host));
    #[cfg(unix)]
    let linked = std::os::unix::fs::symlink(&from, &to);
    #[cfg(windows)]
    let linked = std::os::windows::fs::symlink_dir(&from, &to);
    linked.map_err(|error| io_error("link", &to, error))
}

fn copy_directory(from: &Path, to: &Path) -> Result<(), BuildError> {
    create_directory(to)?;
    for entry in fs::read_dir(from).map_err(|error| io_error("read", from, error))? {
        let path = entry.map_err(|error| io_error("read", from, error))?.path();
        let Some(name) = path.file_name() else { continue };
        let copy = to.join(name);
        if path.is_dir() {
            copy_directory(&path, &copy)?;
        } else {
            fs::copy(&path, &copy).map_err(|error| io_error("copy", &path, error))?;
        }
    }
    Ok(())
}

fn remove(directory: &Path) -> Result<(), BuildError> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(io_error("remove", directory, error))
        }
        _ => Ok(()),
    }
}

fn io_error(operation: &'static str, path: &Path, source: std::io::Error) -> BuildError {
    SysrootError::Io { operation, path: path.to_path_buf(), source }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION: &str = "rustc 1.96.0 (ac68faa20 2026-05-25)\nbinary: rustc\ncommit-hash: \
                           ac68faa20c58cbccd01ee7208bf3b6e93a7d7f96\nhost: x86_64-unknown-linux-gnu\nrelease: 1.96.0";

    #[test]
    fn sysroot_key_depends_on_commit_and_package_version() {
        let key = cache_key(VERSION, Some("1.96.0+dfsg1-1~deb12u2"));
        assert_eq!(key, format!("ac68faa20c58-1.96.0+dfsg1-1~deb12u2-r{RECIPE_VERSION}"));
        assert_ne!(key, cache_key(VERSION, Some("1.96.0+dfsg1-1~deb12u3")));
        assert_ne!(key, cache_key(&VERSION.replace("ac68", "bd79"), Some("1.96.0+dfsg1-1~deb12u2")));
        assert_eq!(cache_key(VERSION, None), format!("ac68faa20c58-1.96.0-r{RECIPE_VERSION}"));
        assert!(!cache_key(VERSION, Some("1:2/../3")).contains('/'), "the key contains no path separator");
    }

    #[test]
    fn failed_build_reports_cargo_output_and_leaves_no_sysroot() {
        let directory = tempfile::tempdir().unwrap();
        let library = directory.path().join("library");
        fs::create_dir_all(library.join("sysroot")).unwrap();
        fs::write(library.join("sysroot/Cargo.toml"), "[package]\nname = \"sysroot\"\n[nonsense").unwrap();
        let cache = Cache::open_at(directory.path().join("cache")).unwrap();
        let cargo = PathBuf::from(env!("CARGO"));
        let inputs = SysrootInputs {
            rustc: Path::new("rustc"),
            cargo: &cargo,
            version: VERSION,
            library: &library,
            sysroot: directory.path(),
        };
        let error = prepare(&inputs, &cache, &mut |_| {}).unwrap_err();
        assert!(matches!(error, BuildError::Sysroot(SysrootError::Compile { .. })), "{error}");
        assert!(error.to_string().contains("[nonsense"), "the error includes cargo's output: {error}");
        let entries: Vec<_> = fs::read_dir(cache.directory("wasm-sysroot"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        assert!(!entries.iter().any(|path| is_complete(path)), "{entries:?}");
    }
}
