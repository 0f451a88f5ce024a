//! Builds Python plugins. They run on CPython, which becomes part of the component.
//!
//! The PyPI package componentize-py provides both the interpreter and the tool that embeds a program in it.

use crate::cache::Cache;
use crate::command::clean;
use crate::description::{Description, Kind};
use crate::error::{BuildError, ToolchainError};
use crate::installed::installed;
use crate::kept::kept;
use crate::language::{Built, compile, read_component};
use crate::programs::{answer, find, said};
use crate::progress::Progress;
use crate::staged::Staged;
use crate::world::{CONTRACT, WORLD, World};
use std::path::PathBuf;

/// The Debian packages needed to build Python plugins, in addition to those that pip installs.
pub const DEBIAN_PACKAGES: [&str; 2] = ["python3", "python3-venv"];

/// The plugin's main source file.
const SOURCE: &str = "machine.py";
/// The entry module, which checks the plugin against quorate.toml and implements the component's exports.
const ENTRY: &str = include_str!("../../python/toolchain/entry.py");
const ENTRY_MODULE: &str = "quorate_entry";
/// A Python module that embeds the data that the standard library would load from files, and formats
/// tracebacks. The entry module imports it.
const SANDBOX: &str = include_str!("../../python/toolchain/sandbox.py");
/// The pinned requirements, with checksums.
const LOCK: &str = include_str!("../../python/toolchain/requirements.txt");
/// The oldest minor version of Python 3 that componentize-py supports.
const PYTHON_MINOR_MIN: u32 = 9;
/// Part of the cache key. Increment it when the build procedure changes, to invalidate cached components.
const RECIPE: &str = "python 1";

struct Python {
    path: PathBuf,
    version: String,
}

impl Python {
    fn find() -> Result<Self, ToolchainError> {
        Self::look().map_err(|why_not| ToolchainError::Missing {
            what: "Python installation that can build plugins",
            found: vec![why_not],
            install: format!("apt-get install --no-install-recommends {}", DEBIAN_PACKAGES.join(" ")),
        })
    }

    fn look() -> Result<Self, String> {
        let path = find("python3").ok_or("python3 was not found on the PATH.")?;
        let version = answer(clean(&path).arg("--version"))?;
        if minor(&version).is_none_or(|minor| minor < PYTHON_MINOR_MIN) {
            let path = path.display();
            return Err(format!("{path} is {version}, but 3.{PYTHON_MINOR_MIN} or newer is required."));
        }
        // Debian ships these modules in a separate package.
        answer(clean(&path).args(["-c", "import ensurepip, venv"]))
            .map_err(|_| format!("{} is missing the venv or ensurepip module.", path.display()))?;
        Ok(Self { path, version })
    }

    /// Returns the virtual environment with the PyPI packages, which the first call installs.
    fn packages(&self, cache: &Cache, progress: &mut dyn FnMut(Progress<'_>)) -> Result<PathBuf, BuildError> {
        let with = format!("{} {}", self.path.display(), self.version);
        installed(cache, "componentize-py", LOCK, &with, progress, |folder| {
            let failed = |output| BuildError::Install { what: "componentize-py", from: "PyPI", output };
            said(clean(&self.path).args(["-m", "venv"]).arg(folder), "").map_err(failed)?;
            let mut pip = clean(&folder.join("bin/python"));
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
            said(&mut pip, LOCK).map_err(failed)
        })
    }
}

/// Parses the minor version: 11 for `Python 3.11.2`.
fn minor(version: &str) -> Option<u32> {
    version.strip_prefix("Python 3.")?.split('.').next()?.parse().ok()
}

/// Checks that this machine can build Python plugins.
///
/// # Errors
/// Fails if there is no usable Python installation. The error explains what to install.
pub fn ready() -> Result<(), ToolchainError> {
    Python::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &Description,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Built, BuildError> {
    if !plugin.folder.join(SOURCE).is_file() {
        return Err(BuildError::NoSources { folder: plugin.folder.clone(), what: SOURCE });
    }
    let python = Python::find()?;
    let packages = python.packages(cache, progress)?;
    let mut staged = Staged::of(plugin)?;
    staged.add(".wit/plugin.wit", World::of(plugin).text().as_bytes())?;
    staged.add(".wit/deps/machine/machine.wit", CONTRACT.as_bytes())?;
    staged.add(&format!("{ENTRY_MODULE}.py"), entry(plugin).as_bytes())?;
    staged.add("quorate_sandbox.py", SANDBOX.as_bytes())?;
    let key = staged.key(&[RECIPE, LOCK]);
    let compiler = format!("componentize-py, {}", python.version);
    let component = kept(cache, &key, progress, |progress| {
        progress(Progress::Compiling);
        let out = staged.path().join(".component.wasm");
        let mut command = clean(&packages.join("bin/componentize-py"));
        command
            .current_dir(staged.path())
            .args(["--quiet", "--wit-path", ".wit", "--world", WORLD, "componentize", "--python-path", "."])
            // Without this, the user's own packages would also be on the module path.
            .env("VIRTUAL_ENV", &packages)
            .env_remove("PYTHONPATH")
            .args([ENTRY_MODULE, "--output"])
            .arg(&out);
        compile(&mut command, plugin, &compiler, concern)?;
        read_component(&out)
    })?;
    Ok(Built { package: plugin.name.clone(), component, compiler })
}

/// Returns the source of the entry module for `plugin`.
fn entry(plugin: &Description) -> String {
    let kind = match plugin.kind {
        Some(Kind::Memory) => "memory",
        Some(Kind::Typed) => "typed",
        Some(Kind::Store) | None => "store",
    };
    let listed: Vec<String> = plugin.exports.iter().map(|export| format!("\"{}\"", export.name())).collect();
    format!("KIND = \"{kind}\"\nLISTED = [{}]\n{ENTRY}", listed.join(", "))
}

/// Extracts the traceback of the plugin's own error, without the frames of the build tool and the SDK.
fn concern(output: &str) -> String {
    const BEGIN: &str = "AssertionError: Traceback (most recent call last):\n";
    const INTERNAL: [&str; 3] = ["/quorate/component.py\"", "/quorate/typed/", "/python/contextlib.py\""];
    let Some((_, error)) = output.split_once(BEGIN) else { return output.to_owned() };
    let error = error.split("\n\nCaused by:").next().unwrap_or(error);
    let mut ours = false;
    let lines = error.lines().filter(|line| {
        if line.starts_with("  File ") {
            ours = line.contains(&format!("/{ENTRY_MODULE}.py\""))
                || INTERNAL.iter().any(|path| line.contains(path));
        } else if !line.starts_with("    ") {
            ours = false;
        }
        !ours
    });
    lines.map(|line| line.replacen("  File \"/0/", "  File \"", 1)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::{Export, Language};
    use std::path::Path;
    use std::{env, fs};

    /// Returns the error for a plugin whose machine.py is `source` and whose quorate.toml lists `exports`.
    /// Runs the check on the local interpreter, without building a component.
    fn refused(python: &Python, exports: &[Export], source: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(SOURCE), source).unwrap();
        let plugin = Description {
            name: "sum".into(),
            language: Language::Python,
            kind: Some(Kind::Memory),
            imports: [].into(),
            exports: exports.iter().copied().collect(),
            retry_timers: false,
            folder: folder.path().into(),
        };
        let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../python");
        let mut command = clean(&python.path);
        // `-B` keeps Python from writing bytecode files into the SDK's directory.
        command.args(["-B", "-"]).env("PYTHONPATH", env::join_paths([folder.path(), sdk.as_path()]).unwrap());
        said(&mut command, &entry(&plugin)).unwrap_err()
    }

    #[test]
    fn what_a_machine_defines_and_quorate_toml_lists_is_the_same() {
        let python = match Python::find() {
            Ok(python) => python,
            Err(why) => return quorate_skip::say_skipped("plugins in Python", &why.to_string()),
        };
        let machine = |method: &str| {
            format!("from quorate.memory import MemoryMachine\n\nclass Sum(MemoryMachine):\n    {method}\n")
        };
        let none = refused(&python, &[], "");
        assert!(none.contains("defines 0 machines") && none.contains("class NAME(MemoryMachine):"), "{none}");
        let fired = refused(&python, &[], &machine("def fired(self, context, id): pass"));
        assert!(fired.contains("has `fired`") && fired.contains("exports = [\"timers\"]"), "{fired}");
        for method in ["async def fired(self, context, id): pass", "def fired(self, context, id): yield"] {
            let deferred = refused(&python, &[Export::Timers], &machine(method));
            assert!(deferred.contains("`fired` is async or a generator"), "{deferred}");
        }
        for (export, function) in [(Export::Timers, "fired"), (Export::Upgrade, "migrate")] {
            let missing = refused(&python, &[export], &machine("pass"));
            let name = export.name();
            let is_named = missing.contains(&format!("lists \"{name}\""))
                && missing.contains(&format!("defines no `{function}`"));
            assert!(is_named, "{missing}");
        }
    }

    /// Runs the SDK and the entry module on the local interpreter, because compiling a component takes too long.
    #[test]
    fn a_call_fails_instead_of_losing_a_value_or_skipping_work() {
        let python = match Python::find() {
            Ok(python) => python,
            Err(why) => return quorate_skip::say_skipped("plugins in Python", &why.to_string()),
        };
        let folder = tempfile::tempdir().unwrap();
        let source = "from quorate.store import *\n\
                      async def later(): pass\n\
                      class Eval(StoreMachine):\n  \
                        def apply(self, context, store, command): return eval(command)\n  \
                        def fired(self, context, store, id): return Rejection('no')\n";
        fs::write(folder.path().join(SOURCE), source).unwrap();
        fs::write(folder.path().join("componentize_py_types.py"), "class Err(Exception): pass").unwrap();
        let plugin = Description {
            name: "eval".into(),
            language: Language::Python,
            kind: Some(Kind::Store),
            imports: [].into(),
            exports: [Export::Timers].into(),
            retry_timers: false,
            folder: folder.path().into(),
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
        let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../python");
        let mut command = clean(&python.path);
        command.args(["-B", "-"]).env("PYTHONPATH", env::join_paths([folder.path(), sdk.as_path()]).unwrap());
        said(&mut command, &(entry(&plugin) + checks)).unwrap();
    }

    #[test]
    fn an_error_in_the_plugin_is_shown_without_what_called_it() {
        let said = "Traceback (most recent call last):\n  File \"/c/bin/componentize-py\", line 8, in <module>\n\
                    AssertionError: Traceback (most recent call last):\n  File \"/0/quorate_entry.py\", line 6, in <module>\n    \
                    import machine as _source\n  File \"/0/machine.py\", line 1\n    def f(:\n          ^\nSyntaxError: invalid \
                    syntax\n\nCaused by:\n    SyntaxError: invalid syntax (machine.py, line 1)\nfailed with exit status: 1";
        assert_eq!(
            concern(said),
            "  File \"machine.py\", line 1\n    def f(:\n          ^\nSyntaxError: invalid syntax"
        );
        assert_eq!(concern("python3: killed"), "python3: killed");
    }

    #[test]
    fn old_versions_of_python_are_told_apart() {
        assert_eq!((minor("Python 3.11.2"), minor("Python 3.8.10")), (Some(11), Some(8)));
        assert_eq!(minor("Python 2.7.18"), None);
    }

    #[test]
    fn the_packages_are_of_exact_versions_with_checksums() {
        let packages = LOCK.lines().filter(|line| !line.starts_with(' '));
        assert!(packages.clone().count() > 0);
        assert!(packages.into_iter().all(|line| line.contains("==") && line.ends_with('\\')));
        assert!(LOCK.contains("--hash=sha256:"));
    }
}
