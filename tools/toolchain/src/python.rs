//! Builds Python plugins. They run on CPython, which becomes part of the component.
//!
//! The PyPI package componentize-py provides both the interpreter and the tool that embeds a program in it.

use crate::cache::Cache;
use crate::command::clean_command;
use crate::component_cache::get_or_build;
use crate::error::{BuildError, ToolchainError};
use crate::language::{BuildOutput, compile, read_component};
use crate::package_cache::ensure_installed;
use crate::plugin_manifest::{Kind, PluginManifest};
use crate::programs::{capture_stdout, find_program, run_with_input};
use crate::progress::Progress;
use crate::staging::StagingDirectory;
use crate::world::{MACHINE_WIT, WORLD, World};
use std::path::PathBuf;

/// The Debian packages needed to build Python plugins, in addition to those that pip installs.
pub const DEBIAN_PACKAGES: [&str; 2] = ["python3", "python3-venv"];

/// The plugin's main source file.
const MAIN_FILE: &str = "machine.py";
/// The entry module, which checks the plugin against quorate.toml and implements the component's exports.
const ENTRY_SOURCE: &str = include_str!("../../../guest-sdk/python/toolchain/entry.py");
const ENTRY_MODULE: &str = "quorate_entry";
/// A Python module that embeds the data that the standard library would load from files, and formats
/// tracebacks. The entry module imports it.
const SANDBOX_SOURCE: &str = include_str!("../../../guest-sdk/python/toolchain/sandbox.py");
/// Connects the module `random` to the host. The entry module imports it.
const GENERATOR_SOURCE: &str = include_str!("../../../guest-sdk/python/toolchain/generator.py");
/// The pinned requirements, with checksums.
const REQUIREMENTS: &str = include_str!("../../../guest-sdk/python/toolchain/requirements.txt");
/// The oldest minor version of Python 3 that componentize-py supports.
const PYTHON_MINOR_MIN: u32 = 9;
/// Part of the cache key. Increment it when the build procedure changes, to invalidate cached components.
const RECIPE_VERSION: &str = "python 1";

struct Python {
    path: PathBuf,
    version: String,
}

impl Python {
    fn find() -> Result<Self, ToolchainError> {
        Self::probe().map_err(|reason| ToolchainError::Missing {
            tool: "Python installation that can build plugins",
            attempts: vec![reason],
            install_command: format!("apt-get install --no-install-recommends {}", DEBIAN_PACKAGES.join(" ")),
        })
    }

    fn probe() -> Result<Self, String> {
        let path = find_program("python3").ok_or("python3 was not found on the PATH.")?;
        let version = capture_stdout(clean_command(&path).arg("--version"))?;
        if parse_minor_version(&version).is_none_or(|minor| minor < PYTHON_MINOR_MIN) {
            let path = path.display();
            return Err(format!("{path} is {version}, but 3.{PYTHON_MINOR_MIN} or newer is required."));
        }
        // Debian ships these modules in a separate package.
        capture_stdout(clean_command(&path).args(["-c", "import ensurepip, venv"]))
            .map_err(|_| format!("{} is missing the venv or ensurepip module.", path.display()))?;
        Ok(Self { path, version })
    }

    /// Returns the virtual environment with the PyPI packages, which the first call installs.
    fn ensure_packages(
        &self,
        cache: &Cache,
        progress: &mut dyn FnMut(Progress<'_>),
    ) -> Result<PathBuf, BuildError> {
        let interpreter = format!("{} {}", self.path.display(), self.version);
        ensure_installed(cache, "componentize-py", REQUIREMENTS, &interpreter, progress, |directory| {
            let install_error =
                |output| BuildError::Install { package: "componentize-py", registry: "PyPI", output };
            run_with_input(clean_command(&self.path).args(["-m", "venv"]).arg(directory), "")
                .map_err(install_error)?;
            let mut pip = clean_command(&directory.join("bin/python"));
            pip.args([
                "-m",
                "pip",
                "install",
                "--quiet",
                "--disable-pip-version-check",
                "--only-binary=:all:",
            ]);
            // Pass the requirements on standard input, so that no extra file has to be written.
            pip.args(["--require-hashes", "--requirement", "/dev/stdin"]);
            run_with_input(&mut pip, REQUIREMENTS).map_err(install_error)
        })
    }
}

/// Parses the minor version: 11 for `Python 3.11.2`.
fn parse_minor_version(version: &str) -> Option<u32> {
    version.strip_prefix("Python 3.")?.split('.').next()?.parse().ok()
}

/// Checks that this machine can build Python plugins.
///
/// # Errors
/// Fails if there is no usable Python installation. The error explains what to install.
pub fn check_toolchain() -> Result<(), ToolchainError> {
    Python::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &PluginManifest,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    if !plugin.directory.join(MAIN_FILE).is_file() {
        return Err(BuildError::NoSources { directory: plugin.directory.clone(), expected: MAIN_FILE });
    }
    let python = Python::find()?;
    let packages = python.ensure_packages(cache, progress)?;
    let mut staged = StagingDirectory::from_plugin(plugin)?;
    staged.add(".wit/plugin.wit", World::from_manifest(plugin).to_wit().as_bytes())?;
    staged.add(".wit/deps/machine/machine.wit", MACHINE_WIT.as_bytes())?;
    staged.add(&format!("{ENTRY_MODULE}.py"), entry_source(plugin).as_bytes())?;
    staged.add("quorate_sandbox.py", SANDBOX_SOURCE.as_bytes())?;
    staged.add("quorate_generator.py", GENERATOR_SOURCE.as_bytes())?;
    let key = staged.cache_key(&[RECIPE_VERSION, REQUIREMENTS]);
    let compiler = format!("componentize-py, {}", python.version);
    let component = get_or_build(cache, &key, progress, |progress| {
        progress(Progress::Compiling);
        let out = staged.path().join(".component.wasm");
        let mut command = clean_command(&packages.join("bin/componentize-py"));
        command
            .current_dir(staged.path())
            .args(["--quiet", "--wit-path", ".wit", "--world", WORLD, "componentize", "--python-path", "."])
            // Without this, the user's own packages would also be on the module path.
            .env("VIRTUAL_ENV", &packages)
            .env_remove("PYTHONPATH")
            .args([ENTRY_MODULE, "--output"])
            .arg(&out);
        compile(&mut command, plugin, &compiler, filter_traceback)?;
        read_component(&out)
    })?;
    Ok(BuildOutput { package: plugin.name.clone(), component, compiler })
}

/// Returns the source of the entry module for `plugin`.
fn entry_source(plugin: &PluginManifest) -> String {
    let kind = match plugin.kind {
        Some(Kind::Memory) => "memory",
        Some(Kind::Typed) => "typed",
        Some(Kind::Store) | None => "store",
    };
    let listed: Vec<String> = plugin.exports.iter().map(|export| format!("\"{}\"", export.name())).collect();
    format!("KIND = \"{kind}\"\nLISTED = [{}]\n{ENTRY_SOURCE}", listed.join(", "))
}

/// Extracts the traceback of the plugin's own error, without the frames of the build tool and the SDK.
fn filter_traceback(output: &str) -> String {
    const TRACEBACK_START: &str = "AssertionError: Traceback (most recent call last):\n";
    const INTERNAL_PATHS: [&str; 3] =
        ["/quorate/component.py\"", "/quorate/typed/", "/python/contextlib.py\""];
    let Some((_, error)) = output.split_once(TRACEBACK_START) else { return output.to_owned() };
    let error = error.split("\n\nCaused by:").next().unwrap_or(error);
    let mut is_internal_frame = false;
    let lines = error.lines().filter(|line| {
        if line.starts_with("  File ") {
            is_internal_frame = line.contains(&format!("/{ENTRY_MODULE}.py\""))
                || INTERNAL_PATHS.iter().any(|path| line.contains(path));
        } else if !line.starts_with("    ") {
            is_internal_frame = false;
        }
        !is_internal_frame
    });
    lines.map(|line| line.replacen("  File \"/0/", "  File \"", 1)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin_manifest::{Export, Language};
    use std::path::Path;
    use std::{env, fs};

    /// Returns the error for a plugin whose machine.py is `source` and whose quorate.toml lists `exports`.
    /// Runs the check on the local interpreter, without building a component.
    fn export_error(python: &Python, exports: &[Export], source: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(MAIN_FILE), source).unwrap();
        let plugin = PluginManifest {
            name: "sum".into(),
            language: Language::Python,
            kind: Some(Kind::Memory),
            imports: [].into(),
            exports: exports.iter().copied().collect(),
            retry_timers: false,
            directory: directory.path().into(),
        };
        let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk/python");
        let mut command = clean_command(&python.path);
        // `-B` keeps Python from writing bytecode files into the SDK's directory.
        command
            .args(["-B", "-"])
            .env("PYTHONPATH", env::join_paths([directory.path(), sdk.as_path()]).unwrap());
        run_with_input(&mut command, &entry_source(&plugin)).unwrap_err()
    }

    #[test]
    fn mismatch_between_source_and_manifest_exports_is_refused() {
        let python = match Python::find() {
            Ok(python) => python,
            Err(error) => return quorate_skip::report_skipped("plugins in Python", &error.to_string()),
        };
        let machine = |method: &str| {
            format!("from quorate.memory import MemoryMachine\n\nclass Sum(MemoryMachine):\n    {method}\n")
        };
        let none = export_error(&python, &[], "");
        assert!(none.contains("defines 0 machines") && none.contains("class NAME(MemoryMachine):"), "{none}");
        let fired = export_error(&python, &[], &machine("def fired(self, context, id): pass"));
        assert!(fired.contains("has `fired`") && fired.contains("exports = [\"timers\"]"), "{fired}");
        for method in ["async def fired(self, context, id): pass", "def fired(self, context, id): yield"] {
            let deferred = export_error(&python, &[Export::Timers], &machine(method));
            assert!(deferred.contains("`fired` is async or a generator"), "{deferred}");
        }
        for (export, function) in
            [(Export::Answers, "answered"), (Export::Timers, "fired"), (Export::Upgrade, "migrate")]
        {
            let missing = export_error(&python, &[export], &machine("pass"));
            let name = export.name();
            let is_named = missing.contains(&format!("lists \"{name}\""))
                && missing.contains(&format!("defines no `{function}`"));
            assert!(is_named, "{missing}");
        }
    }

    /// Runs the SDK and the entry module on the local interpreter, because compiling a component takes too long.
    #[test]
    fn invalid_return_value_or_unawaited_coroutine_fails_the_call() {
        let python = match Python::find() {
            Ok(python) => python,
            Err(error) => return quorate_skip::report_skipped("plugins in Python", &error.to_string()),
        };
        let directory = tempfile::tempdir().unwrap();
        let source = "from quorate.store import *\n\
                      async def later(): pass\n\
                      class Eval(StoreMachine):\n  \
                        def apply(self, context, store, command): return eval(command)\n  \
                        def fired(self, context, store, id): return Rejection('no')\n";
        fs::write(directory.path().join(MAIN_FILE), source).unwrap();
        fs::write(directory.path().join("componentize_py_types.py"), "class Err(Exception): pass").unwrap();
        let plugin = PluginManifest {
            name: "eval".into(),
            language: Language::Python,
            kind: Some(Kind::Store),
            imports: [].into(),
            exports: [Export::Timers].into(),
            retry_timers: false,
            directory: directory.path().into(),
        };
        let checks = r#"
def outcome(call, argument):
    try:
        return repr(call(1, 0, 0, argument))
    except Exception as error:
        return repr(error)

for command, expected in {
    "[12, 13]": "TypeError('expected bytes, str, int or None, not list;",
    "{}": "not dict;",
    "Rejection((1,))": "not tuple;",
    "later() and 'ok'": "coroutine 'later' was never awaited",
    "bytearray(b'a')": "b'a'",
    "memoryview(b'a')": "b'a'",
    "12": "b'12'",
}.items():
    found = outcome(Machine().apply, command)
    assert expected in found, (command, found)
assert "returned instead of raised" in outcome(Timers().fired, 0)
"#;
        let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk/python");
        let mut command = clean_command(&python.path);
        command
            .args(["-B", "-"])
            .env("PYTHONPATH", env::join_paths([directory.path(), sdk.as_path()]).unwrap());
        run_with_input(&mut command, &(entry_source(&plugin) + checks)).unwrap();
    }

    #[test]
    fn traceback_shows_only_plugin_frames() {
        let output = "Traceback (most recent call last):\n  File \"/c/bin/componentize-py\", line 8, in <module>\n\
                    AssertionError: Traceback (most recent call last):\n  File \"/0/quorate_entry.py\", line 6, in <module>\n    \
                    import machine as _source\n  File \"/0/machine.py\", line 1\n    def f(:\n          ^\nSyntaxError: invalid \
                    syntax\n\nCaused by:\n    SyntaxError: invalid syntax (machine.py, line 1)\nfailed with exit status: 1";
        assert_eq!(
            filter_traceback(output),
            "  File \"machine.py\", line 1\n    def f(:\n          ^\nSyntaxError: invalid syntax"
        );
        assert_eq!(filter_traceback("python3: killed"), "python3: killed");
    }

    #[test]
    fn python_minor_version_is_parsed() {
        assert_eq!(
            (parse_minor_version("Python 3.11.2"), parse_minor_version("Python 3.8.10")),
            (Some(11), Some(8))
        );
        assert_eq!(parse_minor_version("Python 2.7.18"), None);
    }

    #[test]
    fn toolchain_packages_are_pinned_with_checksums() {
        let packages = REQUIREMENTS.lines().filter(|line| !line.starts_with(' '));
        assert!(packages.clone().count() > 0);
        assert!(packages.into_iter().all(|line| line.contains("==") && line.ends_with('\\')));
        assert!(REQUIREMENTS.contains("--hash=sha256:"));
    }
}
