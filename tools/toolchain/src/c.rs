//! Builds C plugins: compiles them with clang and wasi-libc, and converts the module to a component.

use crate::command::clean_command;
use crate::component::{OptionalExport, componentize_wasi, find_definitions};
use crate::error::{BuildError, ToolchainError};
use crate::language::{BuildOutput, compile};
use crate::plugin_manifest::PluginManifest;
use crate::programs::{capture_stdout, path_directories, run_with_input};
use crate::progress::Progress;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// The Debian packages needed to build C plugins.
pub const DEBIAN_PACKAGES: [&str; 4] = ["clang-22", "lld-22", "libclang-rt-22-dev-wasm32", "wasi-libc"];

/// The target name that Debian's wasi-libc uses for its directories.
const TARGET: &str = "wasm32-wasi";
/// The directories that contain source files, relative to the plugin's directory.
const SOURCE_DIRECTORIES: [&str; 3] = ["", "src", "quorate"];
/// The compiler flags for every plugin. The stack comes first in linear memory, so that a stack overflow
/// traps. Function names are kept for stack traces.
const FLAGS: [&str; 9] = [
    "-mexec-model=reactor",
    "-std=gnu17",
    "-O2",
    "-Wall",
    "-Wextra",
    "-Wno-deprecated",
    "-Wl,--strip-debug",
    "-Wl,--stack-first",
    "-Wl,-z,stack-size=131072",
];
/// The optional functions, by their names in the plugin guide. They are never called unless the plugin
/// exports them.
pub(crate) const OPTIONAL_EXPORTS: [OptionalExport; 4] = [
    OptionalExport {
        interface: "timers",
        function: "fired",
        parameters: &["quorate_position", "uint64_t"],
        result: "quorate_answer",
        remedy: "add `QUORATE_TIMERS(fired)` to that file",
    },
    OptionalExport {
        interface: "upgrade",
        function: "migrate",
        parameters: &["uint32_t"],
        result: "quorate_answer",
        remedy: "add `QUORATE_UPGRADE(VERSION, migrate)` to that file",
    },
    OptionalExport {
        interface: "resharding",
        function: "release",
        parameters: &["quorate_release"],
        result: "quorate_answer",
        remedy: "add `QUORATE_RESHARDING(release, adopt)` to that file",
    },
    OptionalExport {
        interface: "answers",
        function: "answered",
        parameters: &["quorate_position", "quorate_message_answer"],
        result: "quorate_answer",
        remedy: "add `QUORATE_ANSWERS(answered)` to that file",
    },
];
const NO_MACHINE_REMEDY: &str = "add `QUORATE_STORE_MACHINE(apply, query);` or \
     `QUORATE_MEMORY_MACHINE(apply, query, save, load);` to one of its source files";

/// A C compiler that can build plugins.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Compiler {
    path: PathBuf,
    /// The first line of `clang --version`.
    version: String,
}

impl Compiler {
    /// Finds the WASI SDK at `WASI_SDK_PATH`, or else the newest clang that can link for WebAssembly.
    fn find() -> Result<Self, ToolchainError> {
        let mut attempts = Vec::new();
        for path in candidates() {
            match Self::probe(&path) {
                Ok(compiler) => return Ok(compiler),
                Err(reason) => attempts.push(format!("{}: {reason}", path.display())),
            }
        }
        if attempts.is_empty() {
            attempts.push("clang was not found on the PATH.".into());
        }
        Err(ToolchainError::Missing {
            tool: "C compiler with a linker, libc and compiler runtime for WebAssembly",
            attempts,
            install_command: format!("apt-get install --no-install-recommends {}", DEBIAN_PACKAGES.join(" ")),
        })
    }

    /// Checks a compiler by linking a small program, which is the only proof that the linker, libc and
    /// compiler runtime are all installed.
    fn probe(path: &Path) -> Result<Self, String> {
        let version = capture_stdout(clean_command(path).arg("--version"))?;
        let version = version.lines().next().unwrap_or_default().to_owned();
        let mut command = clean_command(path);
        command.args(["-target", TARGET, "-x", "c", "-", "-o", "/dev/null"]).args(FLAGS);
        // The 128-bit division needs the compiler runtime, and `malloc` needs libc.
        let program = "#include <stdlib.h>\nvoid *wanted(__int128 a, __int128 b) { return malloc((size_t)(a / b)); }\n\
            __attribute__((export_name(\"tried\"))) void *tried(long long a) { return wanted(a, a + 1); }\n";
        run_with_input(&mut command, program)?;
        Ok(Self { path: path.to_path_buf(), version })
    }
}

/// Checks that this machine can build C plugins.
///
/// # Errors
/// Fails if there is no usable compiler. The error explains what to install.
pub fn check_toolchain() -> Result<(), ToolchainError> {
    Compiler::find().map(|_| ())
}

/// Returns the compilers to try, in order of preference.
fn candidates() -> Vec<PathBuf> {
    let sdk = env::var_os("WASI_SDK_PATH").map(|sdk| Path::new(&sdk).join("bin/clang"));
    let mut versioned: Vec<(u32, PathBuf)> = Vec::new();
    for directory in path_directories() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            if let Some(version) = parse_clang_version(&entry.file_name())
                && !versioned.iter().any(|(known, _)| *known == version)
            {
                versioned.push((version, entry.path()));
            }
        }
    }
    versioned.sort_by_key(|(version, _)| std::cmp::Reverse(*version));
    sdk.into_iter().chain(versioned.into_iter().map(|(_, path)| path)).collect()
}

/// Parses the version from a file name such as `clang-22`. A plain `clang` is the system's default, so it
/// ranks highest.
fn parse_clang_version(name: &OsString) -> Option<u32> {
    let suffix = name.to_str()?.strip_prefix("clang")?;
    if suffix.is_empty() { Some(u32::MAX) } else { suffix.strip_prefix('-')?.parse().ok() }
}

pub(crate) fn build(
    plugin: &PluginManifest,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    let compiler = Compiler::find()?;
    progress(Progress::Compiling);
    let sources = list_sources(&plugin.directory)?;
    let out_directory = tempfile::tempdir().map_err(|source| BuildError::Io {
        operation: "create a temporary directory in",
        path: env::temp_dir(),
        source,
    })?;
    let module_path = out_directory.path().join("plugin.wasm");
    let mut command = clean_command(&compiler.path);
    command
        .current_dir(&plugin.directory)
        .args(["-target", TARGET])
        .args(FLAGS)
        .args(["-I", "."])
        .args(&sources)
        .arg("-o")
        .arg(&module_path);
    compile(&mut command, plugin, &compiler.version, str::to_owned)?;
    progress(Progress::Componentizing);
    let module = fs::read(&module_path).map_err(|source| BuildError::Io {
        operation: "read the built module",
        path: module_path,
        source,
    })?;
    let definitions =
        sources.iter().flat_map(|source| find_definitions(&plugin.directory.join(source), &OPTIONAL_EXPORTS));
    let component = componentize_wasi(module, NO_MACHINE_REMEDY, definitions)
        .map_err(|source| BuildError::Component { package: plugin.name.clone(), source })?;
    Ok(BuildOutput { package: plugin.name.clone(), component, compiler: compiler.version })
}

/// Lists the files to compile, sorted so that builds are reproducible. The paths are relative to the plugin's
/// directory, so that no message contains a local path.
fn list_sources(directory: &Path) -> Result<Vec<PathBuf>, BuildError> {
    let mut sources = Vec::new();
    for subdirectory in SOURCE_DIRECTORIES {
        let path = directory.join(subdirectory);
        if !path.is_dir() {
            continue;
        }
        let entries =
            fs::read_dir(&path).map_err(|source| BuildError::Io { operation: "list", path, source })?;
        let names = entries.flatten().map(|entry| PathBuf::from(entry.file_name()));
        // Skip hidden files, which editors create next to open files.
        let visible = names.filter(|name| !name.as_os_str().as_encoded_bytes().starts_with(b"."));
        let files = visible.map(|name| Path::new(subdirectory).join(name));
        sources.extend(files.filter(|file| file.extension().is_some_and(|extension| extension == "c")));
    }
    sources.sort();
    if sources.is_empty() {
        return Err(BuildError::NoSources { directory: directory.to_path_buf(), expected: "a .c file" });
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clang_version_is_parsed_from_file_name_and_unversioned_name_ranks_highest() {
        let version = |name: &str| parse_clang_version(&OsString::from(name));
        assert_eq!((version("clang-22"), version("clang")), (Some(22), Some(u32::MAX)));
        for other in ["clang++", "clang-cpp-22", "clangd", "clang-format-22", "gcc"] {
            assert_eq!(version(other), None, "{other}");
        }
    }

    #[test]
    fn unusable_compiler_fails_the_probe() {
        let error = Compiler::probe(Path::new("/bin/false")).unwrap_err();
        assert_eq!(error, "");
        assert!(Compiler::probe(Path::new("/nonexistent/clang")).unwrap_err().contains("failed to run"));
    }

    #[test]
    fn sources_include_plugin_and_sdk_files() {
        let directory = tempfile::tempdir().unwrap();
        assert!(matches!(list_sources(directory.path()), Err(BuildError::NoSources { .. })));
        for file in ["b.c", "a.c", ".#a.c", "a.h", "src/c.c", "quorate/quorate.c", "tests/t.c"] {
            let path = directory.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let found = list_sources(directory.path()).unwrap();
        assert_eq!(found, ["a.c", "b.c", "quorate/quorate.c", "src/c.c"].map(PathBuf::from));
    }
}
