//! Builds Go plugins: compiles them for WASI 0.1 with the Go toolchain, and converts the module to a
//! component.

use crate::cache::Cache;
use crate::command::clean;
use crate::component::{Part, componentize_wasi, defined};
use crate::description::Description;
use crate::error::{BuildError, ToolchainError};
use crate::language::{Built, compile, read_component};
use crate::programs::{answer, path_folders};
use crate::progress::Progress;
use crate::staged::Staged;
use std::fs;
use std::path::{Path, PathBuf};

/// The Debian packages needed to build Go plugins, on releases whose Go is recent enough.
pub const DEBIAN_PACKAGES: [&str; 1] = ["golang-go"];

/// The oldest minor version of Go 1 that can export typed functions to WebAssembly.
const MINOR_MIN: u32 = 24;
/// The directories to search for Go after the `PATH`.
const FOLDERS: [&str; 2] = ["/usr/local/go/bin", "/usr/lib/go/bin"];
/// The directory in the cache where `cargo xtask setup --go` installs Go.
const IN_CACHE: &str = "toolchains/go/bin";
/// The optional functions, by their names in the plugin guide. They are never called unless the plugin
/// exports them.
pub(crate) const PARTS: [Part; 2] = [
    Part {
        interface: "timers",
        function: "fired",
        parameters: &["Context", "uint64"],
        result: "error",
        remedy: "call `timers.Export(fired)` in an init function",
    },
    Part {
        interface: "upgrade",
        function: "migrate",
        parameters: &["uint32"],
        result: "error",
        remedy: "call `upgrade.Export(VERSION, migrate)` in an init function",
    },
];
const REMEDY: &str = "call `store.Export(...)` or `memory.Export(...)` in an init function of package main";

struct Go {
    path: PathBuf,
    /// The version, such as `go1.24.1`.
    version: String,
}

impl Go {
    fn find() -> Result<Self, ToolchainError> {
        let mut found = Vec::new();
        let mut folders = path_folders();
        folders.extend(FOLDERS.map(PathBuf::from));
        folders.extend(Cache::open().map(|cache| cache.folder(IN_CACHE)));
        for path in folders.into_iter().map(|folder| folder.join("go")).filter(|path| path.is_file()) {
            match Self::examine(&path) {
                Ok(go) => return Ok(go),
                Err(why_not) => found.push(why_not),
            }
        }
        if found.is_empty() {
            found.push("go was not found on the PATH.".into());
        }
        Err(ToolchainError::Missing {
            what: "supported version of Go",
            found,
            install: format!(
                "apt-get install --no-install-recommends {} (1.{MINOR_MIN} or newer, available since \
                 Debian 13; otherwise see https://go.dev/dl)",
                DEBIAN_PACKAGES.join(" ")
            ),
        })
    }

    fn examine(path: &Path) -> Result<Self, String> {
        let version = answer(local(path).args(["env", "GOVERSION"]))?;
        match minor(&version) {
            Some(minor) if minor >= MINOR_MIN => Ok(Self { path: path.to_path_buf(), version }),
            _ => Err(format!("{} is {version}, but go1.{MINOR_MIN} or newer is required.", path.display())),
        }
    }
}

/// Creates a `go` command that uses the installed toolchain, and never downloads the version that a go.mod
/// requests.
fn local(path: &Path) -> std::process::Command {
    let mut command = clean(path);
    command.env("GOTOOLCHAIN", "local").env("GOWORK", "off").env("GO111MODULE", "on").env_remove("GOFLAGS");
    command
}

/// Parses the minor version: 24 for `go1.24.1`.
fn minor(version: &str) -> Option<u32> {
    let digits = version.strip_prefix("go1.")?;
    digits.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}

/// Checks that this machine can build Go plugins.
///
/// # Errors
/// Fails if there is no supported version of Go. The error explains what to install.
pub fn ready() -> Result<(), ToolchainError> {
    Go::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &Description,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Built, BuildError> {
    if !plugin.folder.join("go.mod").is_file() {
        return Err(BuildError::NoSources { folder: plugin.folder.clone(), what: "a go.mod" });
    }
    let go = Go::find()?;
    let staged = Staged::of(plugin)?;
    progress(Progress::Compiling);
    let out = staged.path().join(".module.wasm");
    let mut command = local(&go.path);
    command
        .current_dir(staged.path())
        .args(["build", "-buildmode=c-shared", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o"])
        .arg(&out)
        .arg(".")
        .env("GOOS", "wasip1")
        .env("GOARCH", "wasm")
        .env("CGO_ENABLED", "0")
        .env("GOCACHE", cache.folder("go-build"));
    compile(&mut command, plugin, &go.version, str::to_owned)?;
    progress(Progress::Componentizing);
    let module = read_component(&out)?;
    let files = fs::read_dir(staged.path()).into_iter().flatten().flatten().map(|entry| entry.path());
    let sources = files.filter(|file| {
        let name = file.to_string_lossy();
        name.ends_with(".go") && !name.ends_with("_test.go")
    });
    let defined = sources.flat_map(|source| defined(&source, &PARTS));
    let component = componentize_wasi(module, REMEDY, defined)
        .map_err(|source| BuildError::Component { package: plugin.name.clone(), source })?;
    Ok(Built { package: plugin.name.clone(), component, compiler: go.version })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_of_go_are_told_apart() {
        assert_eq!((minor("go1.24.1"), minor("go1.19"), minor("go1.25rc1")), (Some(24), Some(19), Some(25)));
        assert_eq!(minor("devel"), None);
    }
}
