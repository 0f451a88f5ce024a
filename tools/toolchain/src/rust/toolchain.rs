//! Finds an installed Rust toolchain that can build for WebAssembly.

use super::cargo::cargo_home;
use super::sysroot;
use crate::TARGET;
use crate::cache::Cache;
use crate::command::clean_command;
use crate::error::{BuildError, ToolchainError};
use crate::programs::{capture_stdout, path_directories};
use crate::progress::Progress;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The Debian packages needed to build Rust plugins on a machine without rustup.
pub const DEBIAN_PACKAGES: [&str; 4] = ["rustc-web", "cargo-web", "rust-web-src", "lld-22"];

/// A Rust compiler that can build plugins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Toolchain {
    rustc: PathBuf,
    cargo: PathBuf,
    /// The output of `rustc -vV`.
    pub(crate) version: String,
    /// The external linker, if the compiler does not bundle one.
    linker: Option<PathBuf>,
    standard_library: StandardLibrary,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum StandardLibrary {
    /// The WebAssembly target is installed.
    Installed,
    /// The standard library can be built from the sources in the `library` directory.
    Source { library: PathBuf, sysroot: PathBuf },
}

/// A toolchain whose standard library for WebAssembly is installed or already built.
#[derive(Clone, Debug)]
pub(crate) struct ReadyToolchain {
    pub(crate) rustc: PathBuf,
    pub(crate) cargo: PathBuf,
    pub(crate) linker: Option<PathBuf>,
    pub(crate) sysroot: Option<PathBuf>,
    /// The first line of `rustc -vV`.
    pub(crate) compiler: String,
    /// The parent of the plugins' target directories. With a private sysroot it is inside that sysroot, so
    /// that no artifact outlives it: the compiler refuses to mix two sysroots.
    pub(crate) builds_directory: PathBuf,
}

impl Toolchain {
    /// Finds the toolchain for the package in `directory`: the first on the `PATH` that has the target
    /// installed, or else the first that has both the sources of its standard library and a linker.
    ///
    /// # Errors
    /// Fails if there is none. The error lists the compilers that were tried, and what to install.
    pub fn find(directory: &Path) -> Result<Self, ToolchainError> {
        let mut attempts = Vec::new();
        let mut from_source = None;
        for rustc in candidate_compilers() {
            match Self::probe(&rustc, directory) {
                Ok(toolchain) if toolchain.standard_library == StandardLibrary::Installed => {
                    return Ok(toolchain);
                }
                Ok(toolchain) => {
                    from_source.get_or_insert(toolchain);
                }
                Err(reason) => attempts.push(format!("{}: {reason}", rustc.display())),
            }
        }
        if attempts.is_empty() {
            attempts.push("rustc was not found on the PATH.".into());
        }
        from_source.ok_or(ToolchainError::NotFound { attempts })
    }

    /// Inspects a compiler. Returns its toolchain, or the reason that it cannot build plugins.
    fn probe(rustc: &Path, directory: &Path) -> Result<Self, String> {
        let run_rustc = |arguments: &[&str]| {
            let mut command = clean_command(rustc);
            command.args(arguments);
            if directory.is_dir() {
                // A rust-toolchain.toml in that directory selects the compiler that rustup's proxy runs.
                command.current_dir(directory);
            }
            capture_stdout(&mut command)
        };
        let sysroot = PathBuf::from(run_rustc(&["--print", "sysroot"])?);
        // Prefer the real binaries to rustup's proxies, so that the environment cannot redirect them.
        let real_binary = |name: &str, fallback: PathBuf| {
            let path = sysroot.join("bin").join(name);
            if path.is_file() { path } else { fallback }
        };
        let rustc = real_binary("rustc", rustc.to_path_buf());
        let cargo = real_binary("cargo", rustc.with_file_name("cargo"));
        if !cargo.is_file() {
            return Err("cargo was not found in the same directory".into());
        }
        let version = capture_stdout(clean_command(&rustc).arg("-vV"))?;
        let host = version
            .lines()
            .find_map(|line| line.strip_prefix("host: "))
            .ok_or("it does not report its host target")?;
        let libraries = sysroot.join("lib/rustlib");
        let linker =
            if libraries.join(host).join("bin/rust-lld").is_file() { None } else { Some(find_linker()) };
        let standard_library = if has_standard_library(&libraries.join(TARGET)) {
            StandardLibrary::Installed
        } else {
            let library = libraries.join("src/rust/library");
            if !library.join("sysroot/Cargo.toml").is_file() {
                return Err(format!(
                    "it has neither the target {TARGET} nor the sources of its standard library"
                ));
            }
            StandardLibrary::Source { library, sysroot }
        };
        if linker == Some(None) {
            return Err("it has no linker for WebAssembly, and there is no wasm-ld on the PATH".into());
        }
        Ok(Self { rustc, cargo, version, linker: linker.flatten(), standard_library })
    }

    /// Builds the standard library if necessary.
    pub(crate) fn prepare(
        &self,
        cache: &Cache,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<ReadyToolchain, BuildError> {
        let (sysroot, builds_directory) = match &self.standard_library {
            StandardLibrary::Installed => (None, cache.directory("plugin-builds")),
            StandardLibrary::Source { library, sysroot } => {
                let private_sysroot = sysroot::prepare(
                    &sysroot::SysrootInputs {
                        rustc: &self.rustc,
                        cargo: &self.cargo,
                        version: &self.version,
                        library,
                        sysroot,
                    },
                    cache,
                    progress,
                )?;
                let builds_directory = private_sysroot.join("plugin-builds");
                (Some(private_sysroot), builds_directory)
            }
        };
        Ok(ReadyToolchain {
            rustc: self.rustc.clone(),
            cargo: self.cargo.clone(),
            linker: self.linker.clone(),
            sysroot,
            compiler: self.version.lines().next().unwrap_or_default().to_owned(),
            builds_directory,
        })
    }

    /// Returns the sysroot that `rustc` needs for WebAssembly, or `None` if it has the target installed.
    ///
    /// # Errors
    /// Fails if the standard library cannot be built.
    pub fn private_sysroot(
        &self,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<Option<PathBuf>, BuildError> {
        Ok(self.prepare(&Cache::open()?, progress)?.sysroot)
    }

    /// Returns the path of `rustc`.
    #[must_use]
    pub fn rustc(&self) -> &Path {
        &self.rustc
    }

    /// Returns the path of the matching `cargo`.
    #[must_use]
    pub fn cargo(&self) -> &Path {
        &self.cargo
    }
}

/// Returns the Debian packages that must be installed to build Rust plugins. Empty if a usable toolchain
/// exists.
#[must_use]
pub fn missing_packages() -> Vec<&'static str> {
    if Toolchain::find(Path::new(".")).is_ok() {
        return Vec::new();
    }
    let is_installed = |package: &&str| {
        let mut query = Command::new("dpkg-query");
        query.args(["--show", "--showformat=${db:Status-Abbrev}", package]);
        capture_stdout(&mut query).is_ok_and(|status| status.starts_with("ii"))
    };
    let missing: Vec<_> = DEBIAN_PACKAGES.into_iter().filter(|package| !is_installed(package)).collect();
    // If all are installed but no toolchain works, one of them is broken, so list them all.
    if missing.is_empty() { DEBIAN_PACKAGES.to_vec() } else { missing }
}

/// Returns the compilers to try, in order of preference.
fn candidate_compilers() -> Vec<PathBuf> {
    let mut directories = path_directories();
    if let Some(home) = cargo_home() {
        directories.push(home.join("bin"));
    }
    directories.push("/usr/bin".into());
    let mut compilers: Vec<PathBuf> = Vec::new();
    for rustc in
        directories.into_iter().map(|directory| directory.join("rustc")).filter(|rustc| rustc.is_file())
    {
        // On many systems /bin is /usr/bin.
        let is_same_file = |other: &PathBuf| other.canonicalize().ok() == rustc.canonicalize().ok();
        if !compilers.iter().any(is_same_file) {
            compilers.push(rustc);
        }
    }
    compilers
}

/// Finds the newest `wasm-ld`, LLVM's linker for WebAssembly. Debian appends the LLVM version to its name.
fn find_linker() -> Option<PathBuf> {
    let mut directories = path_directories();
    directories.push("/usr/bin".into());
    let mut newest: Option<(u32, PathBuf)> = None;
    for directory in directories {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Some(version) = linker_version(&entry.file_name()) else { continue };
            if newest.as_ref().is_none_or(|(best, _)| version > *best) {
                newest = Some((version, entry.path()));
            }
        }
    }
    newest.map(|(_, path)| path)
}

/// Parses the version from a file name such as `wasm-ld-22`. A plain `wasm-ld` is the system's default, so it
/// ranks highest.
fn linker_version(name: &OsString) -> Option<u32> {
    let version = name.to_str()?.strip_prefix("wasm-ld")?;
    if version.is_empty() { Some(u32::MAX) } else { version.strip_prefix('-')?.parse().ok() }
}

pub(crate) fn has_standard_library(target: &Path) -> bool {
    fs::read_dir(target.join("lib"))
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| entry.file_name().to_str().is_some_and(|name| name.starts_with("libcore-")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linker_version_is_parsed_from_file_name_and_unversioned_name_ranks_highest() {
        let version = |name: &str| linker_version(&OsString::from(name));
        assert_eq!(version("wasm-ld-22"), Some(22));
        assert_eq!(version("wasm-ld"), Some(u32::MAX));
        for other in ["ld", "wasm-ld-", "wasm-ld-22.dwp", "wasm-ldx", "wasm-objdump"] {
            assert_eq!(version(other), None, "{other}");
        }
    }

    #[test]
    fn missing_or_failing_compiler_fails_the_probe() {
        let here = Path::new(".");
        let error = Toolchain::probe(Path::new("/nonexistent/rustc"), here).unwrap_err();
        assert!(error.contains("failed to run"), "{error}");
        let error = Toolchain::probe(Path::new("/bin/false"), here).unwrap_err();
        assert_eq!(error, "");
    }

    #[test]
    fn target_without_libcore_has_no_standard_library() {
        let directory = tempfile::tempdir().unwrap();
        assert!(!has_standard_library(directory.path()));
        fs::create_dir(directory.path().join("lib")).unwrap();
        assert!(!has_standard_library(directory.path()), "rustup can leave an empty directory behind");
        fs::write(directory.path().join("lib/libcore-0.rlib"), b"").unwrap();
        assert!(has_standard_library(directory.path()));
    }

    #[test]
    fn missing_toolchain_error_shows_install_commands() {
        let error =
            ToolchainError::NotFound { attempts: vec!["/usr/bin/rustc: too plain".into()] }.to_string();
        assert!(error.contains("/usr/bin/rustc: too plain"), "{error}");
        assert!(error.contains("rustup target add wasm32-unknown-unknown"), "{error}");
        assert!(
            error.contains("apt-get install --no-install-recommends rustc-web cargo-web rust-web-src lld-22"),
            "{error}"
        );
    }
}
