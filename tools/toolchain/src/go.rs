//! Builds Go plugins: compiles them for WASI 0.1 with the Go toolchain, and converts the module to a
//! component.

mod overlay;

use crate::cache::Cache;
use crate::command::clean_command;
use crate::component::{OptionalExport, componentize_wasi, find_definitions};
use crate::error::{BuildError, ToolchainError};
use crate::language::{BuildOutput, compile, compile_error, read_component};
use crate::plugin_manifest::PluginManifest;
use crate::programs::{capture_stdout, path_directories};
use crate::progress::Progress;
use crate::staging::StagingDirectory;
use crate::upgrade_timer;
use std::fs;
use std::path::{Path, PathBuf};

/// The Debian packages needed to build Go plugins, on releases whose Go is recent enough.
pub const DEBIAN_PACKAGES: [&str; 1] = ["golang-go"];

/// The oldest minor version of Go 1 that can export typed functions to WebAssembly.
const GO_MINOR_MIN: u32 = 24;
/// The directories to search for Go after the `PATH`.
const FALLBACK_DIRECTORIES: [&str; 2] = ["/usr/local/go/bin", "/usr/lib/go/bin"];
/// The directory in the cache where `cargo xtask setup --go` installs Go.
const CACHE_BIN_DIRECTORY: &str = "toolchains/go/bin";
/// The optional functions, by their names in the plugin guide. They are never called unless the plugin
/// exports them.
pub(crate) const OPTIONAL_EXPORTS: [OptionalExport; 2] = [
    OptionalExport {
        interface: "timers",
        function: "fired",
        parameters: &["Context", "uint64"],
        result: "error",
        remedy: "call `timers.Export(fired)` in an init function",
    },
    OptionalExport {
        interface: "upgrade",
        function: "migrate",
        parameters: &["uint32"],
        result: "error",
        remedy: "call `upgrade.Export(VERSION, migrate)` in an init function",
    },
];
/// A template for `go list` that prints the directory of the typed SDK, and nothing for other packages.
const TYPED_SDK_TEMPLATE: &str = r#"{{if eq .ImportPath "quorate/typed"}}{{.Dir}}{{end}}"#;
const NO_MACHINE_REMEDY: &str =
    "call `store.Export(...)` or `memory.Export(...)` in an init function of package main";

struct Go {
    path: PathBuf,
    /// The version, such as `go1.24.1`.
    version: String,
    /// The directory of the installation.
    root: PathBuf,
}

impl Go {
    fn find() -> Result<Self, ToolchainError> {
        let mut attempts = Vec::new();
        let mut directories = path_directories();
        directories.extend(FALLBACK_DIRECTORIES.map(PathBuf::from));
        directories.extend(Cache::open().map(|cache| cache.directory(CACHE_BIN_DIRECTORY)));
        for path in
            directories.into_iter().map(|directory| directory.join("go")).filter(|path| path.is_file())
        {
            match Self::probe(&path) {
                Ok(go) => return Ok(go),
                Err(reason) => attempts.push(reason),
            }
        }
        if attempts.is_empty() {
            attempts.push("go was not found on the PATH.".into());
        }
        Err(ToolchainError::Missing {
            tool: "supported version of Go",
            attempts,
            install_command: format!(
                "apt-get install --no-install-recommends {} (1.{GO_MINOR_MIN} or newer, available since \
                 Debian 13; a new plugin needs the current release from https://go.dev/dl)",
                DEBIAN_PACKAGES.join(" ")
            ),
        })
    }

    fn probe(path: &Path) -> Result<Self, String> {
        let version = capture_stdout(go_command(path).args(["env", "GOVERSION"]))?;
        match parse_minor_version(&version) {
            Some(minor) if minor >= GO_MINOR_MIN => {
                let root = capture_stdout(go_command(path).args(["env", "GOROOT"]))?.into();
                Ok(Self { path: path.to_path_buf(), version, root })
            }
            _ => {
                Err(format!("{} is {version}, but go1.{GO_MINOR_MIN} or newer is required.", path.display()))
            }
        }
    }

    /// Creates a `go` command for the plugin in `directory`, which targets WASI.
    fn plugin_command(&self, directory: &Path, cache: &Cache) -> std::process::Command {
        let mut command = go_command(&self.path);
        command
            .current_dir(directory)
            .env("GOOS", "wasip1")
            .env("GOARCH", "wasm")
            .env("CGO_ENABLED", "0")
            .env("GOCACHE", cache.directory("go-build"));
        command
    }

    /// Whether the plugin in `directory` imports a typed SDK that handles the upgrade timer. The SDK of release
    /// 0.3.0 does not.
    fn handles_upgrade_timer(&self, directory: &Path, cache: &Cache) -> Result<bool, String> {
        let arguments = ["list", "-buildvcs=false", "-deps", "-f", TYPED_SDK_TEMPLATE, "."];
        let sdk = capture_stdout(self.plugin_command(directory, cache).args(arguments))?;
        Ok(!sdk.is_empty() && Path::new(&sdk).join("index.go").is_file())
    }
}

/// Creates a `go` command that uses the installed toolchain, and never downloads the version that a go.mod
/// requests.
fn go_command(path: &Path) -> std::process::Command {
    let mut command = clean_command(path);
    command.env("GOTOOLCHAIN", "local").env("GOWORK", "off").env("GO111MODULE", "on").env_remove("GOFLAGS");
    command
}

/// Parses the minor version: 24 for `go1.24.1`.
fn parse_minor_version(version: &str) -> Option<u32> {
    let digits = version.strip_prefix("go1.")?;
    digits.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}

/// Checks that this machine can build Go plugins.
///
/// # Errors
/// Fails if there is no supported version of Go. The error explains what to install.
pub fn check_toolchain() -> Result<(), ToolchainError> {
    Go::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &PluginManifest,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    if !plugin.directory.join("go.mod").is_file() {
        return Err(BuildError::NoSources { directory: plugin.directory.clone(), expected: "a go.mod" });
    }
    let go = Go::find()?;
    let mut staged = StagingDirectory::from_plugin(plugin)?;
    let overlay = overlay::stage(&go.root, &mut staged)?;
    progress(Progress::Compiling);
    let out = staged.path().join(".module.wasm");
    let mut command = go.plugin_command(staged.path(), cache);
    // `-s` would also remove the function names, which stack traces need.
    command
        .args(["build", "-buildmode=c-shared", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o"])
        .arg(&out)
        .args(["-overlay", &overlay, "."]);
    compile(&mut command, plugin, &go.version, str::to_owned)?;
    progress(Progress::Componentizing);
    let module = read_component(&out)?;
    let files = fs::read_dir(staged.path()).into_iter().flatten().flatten().map(|entry| entry.path());
    let sources = files.filter(|file| {
        let name = file.to_string_lossy();
        name.ends_with(".go") && !name.ends_with("_test.go")
    });
    let definitions = sources.flat_map(|source| find_definitions(&source, &OPTIONAL_EXPORTS));
    let mut component = componentize_wasi(module, NO_MACHINE_REMEDY, definitions)
        .map_err(|source| BuildError::Component { package: plugin.name.clone(), source })?;
    let handles_upgrade_timer = go.handles_upgrade_timer(staged.path(), cache);
    if handles_upgrade_timer.map_err(|output| compile_error(&output, plugin, &go.version, str::to_owned))? {
        upgrade_timer::append_section(&mut component);
    }
    Ok(BuildOutput { package: plugin.name.clone(), component, compiler: go.version })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plugin_that_imports_a_typed_sdk_with_indexes_handles_the_upgrade_timer() {
        let go = match Go::find() {
            Ok(go) => go,
            Err(error) => return quorate_skip::report_skipped("plugins in Go", &error.to_string()),
        };
        let directory = tempfile::tempdir().unwrap();
        let cache = Cache::open_at(directory.path().join("cache")).unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        let is_handled = || go.handles_upgrade_timer(directory.path(), &cache).unwrap();
        fs::create_dir_all(directory.path().join("sdk/typed")).unwrap();
        write("go.mod", "module p\ngo 1.24\nrequire quorate v0.0.0\nreplace quorate => ./sdk\n");
        write("sdk/go.mod", "module quorate\ngo 1.24\n");
        write("sdk/typed/plugin.go", "package typed\n");
        write("machine.go", "package main\nimport _ \"quorate/typed\"\n");
        assert!(!is_handled(), "the SDK has no indexes");
        write("sdk/typed/index.go", "package typed\n");
        assert!(is_handled());
        write("machine.go", "package main\n");
        assert!(!is_handled(), "the plugin is raw");
    }

    #[test]
    fn go_minor_version_is_parsed() {
        assert_eq!(
            (
                parse_minor_version("go1.24.1"),
                parse_minor_version("go1.19"),
                parse_minor_version("go1.25rc1")
            ),
            (Some(24), Some(19), Some(25))
        );
        assert_eq!(parse_minor_version("devel"), None);
    }
}
