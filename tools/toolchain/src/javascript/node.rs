//! Finds Node.js, and installs npm packages into the cache.

use super::DEBIAN_PACKAGES;
use crate::cache::{Cache, create_directory, write_atomically};
use crate::command::clean_command;
use crate::error::{BuildError, ToolchainError};
use crate::package_cache::ensure_installed;
use crate::programs::{capture_stdout, find_program, run_with_input};
use crate::progress::Progress;
use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The oldest version of Node.js that the toolchain runs on.
const NODE_MAJOR_MIN: u32 = 18;
/// A project's npm settings, such as a private registry.
const NPM_SETTINGS: &str = ".npmrc";

macro_rules! embedded {
    ($($name:literal,)*) => { &[$(($name, include_str!(concat!("../../../../guest-sdk/js/toolchain/", $name)))),*] };
}

/// The name and contents of each file of the JavaScript build tools.
pub(super) const TOOLCHAIN_FILES: &[(&str, &str)] = embedded![
    "build.js",
    "bundle.js",
    "globals/clone.js",
    "globals/encoding.js",
    "globals/url.js",
    "instrument.js",
    "lines.js",
    "package-lock.json",
    "package.json",
    "packages.js",
    "prepare.js",
    "runtime/calls.js",
    "runtime/entry.js",
    "runtime/exports.js",
    "runtime/host.js",
    "runtime/locales.js",
    "runtime/no-caller.js",
    "runtime/no-event-key.js",
    "runtime/no-stream.js",
    "runtime/no-user.js",
    "runtime/random.js",
    "runtime/stack.js",
    "runtime/state.js",
];

pub(super) struct Node {
    node: PathBuf,
    npm: PathBuf,
    pub(super) version: String,
}

impl Node {
    pub(super) fn find() -> Result<Self, ToolchainError> {
        Self::probe().map_err(|reason| ToolchainError::Missing {
            tool: "Node.js installation that can build JavaScript plugins",
            attempts: vec![reason],
            install_command: format!("apt-get install --no-install-recommends {}", DEBIAN_PACKAGES.join(" ")),
        })
    }

    fn probe() -> Result<Self, String> {
        let node = find_program("node").ok_or("node was not found on the PATH.")?;
        let npm = find_program("npm").ok_or("npm was not found on the PATH.")?;
        let version = capture_stdout(clean_command(&node).arg("--version"))?;
        match parse_major_version(&version) {
            Some(major) if major >= NODE_MAJOR_MIN => Ok(Self { node, npm, version }),
            _ => Err(format!(
                "{} is version {version}, but {NODE_MAJOR_MIN} or newer is required.",
                node.display()
            )),
        }
    }

    pub(super) fn command(&self) -> Command {
        clean_command(&self.node)
    }

    /// Returns the directory with [`TOOLCHAIN_FILES`] and their packages, which the first call installs.
    pub(super) fn ensure_toolchain(
        &self,
        cache: &Cache,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<PathBuf, BuildError> {
        let package = "componentize-qjs";
        let texts: String = TOOLCHAIN_FILES.iter().map(|(_, text)| *text).collect();
        ensure_installed(cache, package, &texts, ARCH, progress, |directory| {
            TOOLCHAIN_FILES.iter().try_for_each(|(name, text)| write(&directory.join(name), text))?;
            self.install(directory)
                .and_then(|()| run_with_input(self.command().current_dir(directory).arg("prepare.js"), ""))
                .map_err(|output| BuildError::Install { package, registry: "npm", output })
        })
    }

    /// Returns the directory with the packages that `files` list, which the first call installs.
    pub(super) fn ensure_dependencies(
        &self,
        project: &Path,
        files: &BTreeMap<String, String>,
        cache: &Cache,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<PathBuf, BuildError> {
        let texts: String = files.values().map(String::as_str).collect();
        let settings = project.join(NPM_SETTINGS);
        let registries = fs::read_to_string(&settings).unwrap_or_default();
        ensure_installed(cache, "dependencies", &texts, &registries, progress, |directory| {
            files.iter().try_for_each(|(name, text)| write(&directory.join(name), text))?;
            // Use a symlink, because a copy would leave the project's registry tokens in the cache.
            let path = directory.join(NPM_SETTINGS);
            symlink(&settings, &path).map_err(|source| BuildError::Io {
                operation: "create",
                path,
                source,
            })?;
            let package = "the dependencies in package.json";
            self.install(directory).map_err(|output| BuildError::Install { package, registry: "npm", output })
        })
    }

    fn install(&self, directory: &Path) -> Result<(), String> {
        // `npm ci` would require a version of every optional package, and those for some platforms were never
        // published.
        let arguments = ["install", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"];
        run_with_input(clean_command(&self.npm).current_dir(directory).args(arguments), "")
    }
}

/// Writes a file, and creates its directory if necessary.
fn write(path: &Path, text: &str) -> Result<(), BuildError> {
    path.parent().map_or(Ok(()), create_directory)?;
    write_atomically(path, text.as_bytes())
}

/// Parses the major version: 20 for `v20.1.2`.
fn parse_major_version(version: &str) -> Option<u32> {
    version.strip_prefix('v')?.split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGE: &str = include_str!("../../../../guest-sdk/js/toolchain/package.json");
    const LOCK: &str = include_str!("../../../../guest-sdk/js/toolchain/package-lock.json");

    #[test]
    fn node_major_version_is_parsed() {
        assert_eq!((parse_major_version("v20.20.2"), parse_major_version("v8.0.0")), (Some(20), Some(8)));
        assert_eq!(parse_major_version("20.1"), None);
    }

    #[test]
    fn toolchain_packages_are_pinned_with_checksums() {
        let package: serde_json::Value = serde_json::from_str(PACKAGE).unwrap();
        let versions = package["dependencies"].as_object().unwrap();
        assert!(
            versions
                .values()
                .all(|version| version.as_str().unwrap().starts_with(|first: char| first.is_ascii_digit()))
        );
        let lock: serde_json::Value = serde_json::from_str(LOCK).unwrap();
        for (name, package) in lock["packages"].as_object().unwrap() {
            assert!(name.is_empty() || package["integrity"].is_string(), "{name} has no checksum");
        }
    }
}
