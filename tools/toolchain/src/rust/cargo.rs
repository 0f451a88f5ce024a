//! Runs cargo, tracks the artifacts that it builds, and captures its output.

use super::configuration::plugin_flags;
use super::dependencies::direct_dependency;
use super::manifest::Manifest;
use super::sources::{Sources, digest};
use super::toolchain::ReadyToolchain;
use crate::TARGET;
use crate::cache::Cache;
use crate::command::clean_command;
use crate::error::BuildError;
use crate::progress::Progress;
use serde_json::Value;
use std::env;
use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

/// A crate that cargo has built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Artifact {
    pub(crate) name: String,
    /// The path of the package's Cargo.toml.
    pub(crate) manifest: PathBuf,
    pub(crate) files: Vec<PathBuf>,
    /// Whether the artifact was up to date, and so was not rebuilt.
    pub(crate) fresh: bool,
}

/// The result of running cargo.
#[derive(Clone, Debug)]
pub(crate) struct CargoOutput {
    pub(crate) success: bool,
    /// The human-readable output.
    pub(crate) output: String,
}

/// Builds the package, and returns its WebAssembly module.
pub(crate) fn build(
    manifest: &Manifest,
    toolchain: &ReadyToolchain,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Vec<u8>, BuildError> {
    let run_error = |source| BuildError::Io { operation: "run", path: toolchain.cargo.clone(), source };
    let to_compile_error = |output| BuildError::Compile {
        package: manifest.package.clone(),
        compiler: toolchain.compiler.clone(),
        output,
    };
    let metadata = cargo_command(manifest, toolchain, &["metadata", "--format-version=1"])
        .output()
        .map_err(run_error)?;
    if !metadata.status.success() {
        return Err(to_compile_error(String::from_utf8_lossy(&metadata.stderr).into_owned()));
    }
    let metadata: Value =
        serde_json::from_slice(&metadata.stdout).map_err(|error| BuildError::CargoManifest {
            path: manifest.path.clone(),
            problem: format!("failed to parse cargo's metadata ({error})"),
        })?;
    let workspace = metadata["workspace_root"].as_str().map_or(&*manifest.directory, Path::new);
    let mut own_flags = plugin_flags(&manifest.directory, cargo_home().as_deref());
    // Cargo ignores the profile of a workspace member, so the plugin would store wrapped values.
    if manifest.checks_overflow && workspace != manifest.directory {
        own_flags.push("-Coverflow-checks=on".to_owned());
    }
    let target = toolchain.builds_directory.join(target_directory_name(workspace, &own_flags));
    let _lock = Cache::lock(&target.with_added_extension("lock"), progress)?;
    progress(Progress::Compiling);
    let cargo = |arguments: &[&str]| {
        let mut command = cargo_command(manifest, toolchain, arguments);
        command.env("CARGO_TARGET_DIR", &target);
        command
    };
    let sources = Sources::scan(&metadata, &manifest.path, &target)?;
    let stale = sources.take_stale();
    if !stale.is_empty() {
        let mut command = cargo(&["clean", "--release", "--target", TARGET]);
        for package in stale {
            command.args(["--package", package]);
        }
        let cleaned = command.output().map_err(run_error)?;
        if !cleaned.status.success() {
            return Err(to_compile_error(String::from_utf8_lossy(&cleaned.stderr).into_owned()));
        }
    }
    let mut command =
        cargo(&["build", "--release", "--lib", "--target", TARGET, "--quiet", "--message-format=json"]);
    let mut flags = base_flags(toolchain, &metadata, &target);
    flags.extend(own_flags);
    command.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")).env_remove("CARGO_PROFILE_RELEASE_STRIP");
    if let Some(linker) = &toolchain.linker {
        command.env("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER", linker);
    }
    let mut module = None;
    let outcome = run(&mut command, &mut |artifact| {
        if artifact.manifest == manifest.path {
            let found = artifact
                .files
                .iter()
                .find(|file| file.extension().is_some_and(|extension| extension == "wasm"));
            module = found.cloned().or_else(|| module.take());
        }
        if !artifact.fresh {
            progress(Progress::Compiled(&artifact.name));
        }
    })
    .map_err(run_error)?;
    let recorded = sources.record();
    if !outcome.success {
        return Err(to_compile_error(outcome.output));
    }
    recorded?;
    let path =
        module.ok_or(BuildError::NoModule { package: manifest.package.clone(), output: outcome.output })?;
    // The lock is still held, so no other build can replace the file.
    fs::read(&path).map_err(|source| BuildError::Io { operation: "read the built module", path, source })
}

fn cargo_command(manifest: &Manifest, toolchain: &ReadyToolchain, arguments: &[&str]) -> Command {
    let mut command = clean_command(&toolchain.cargo);
    command
        .args(arguments)
        .arg("--manifest-path")
        .arg(&manifest.path)
        .env("RUSTC", &toolchain.rustc)
        // Keeps `cargo metadata` from writing to the plugin's directory.
        .env("CARGO_TARGET_DIR", &toolchain.builds_directory)
        .current_dir(&manifest.directory);
    command
}

/// Returns the plugin's direct dependency that is, or transitively depends on, `package`.
pub(crate) fn find_direct_dependency(
    manifest: &Manifest,
    toolchain: &ReadyToolchain,
    package: &str,
) -> Option<String> {
    let filter = format!("--filter-platform={TARGET}");
    let output =
        cargo_command(manifest, toolchain, &["metadata", "--format-version=1", &filter]).output().ok()?;
    let metadata = serde_json::from_slice(&output.stdout).ok()?;
    direct_dependency(&metadata, &manifest.path, package)
}

/// Returns the compiler flags other than the plugin's own. They replace any flags from this machine's cargo
/// configuration.
fn base_flags(toolchain: &ReadyToolchain, metadata: &Value, target: &Path) -> Vec<String> {
    let mut flags = Vec::new();
    if let Some(sysroot) = &toolchain.sysroot {
        flags.push(format!("--sysroot={}", sysroot.display()));
    }
    // Panic messages contain file paths, which must not depend on the machine that built the plugin.
    let mut remap = |from: &str, to: &str| flags.push(format!("--remap-path-prefix={from}={to}"));
    if let Some(home) = cargo_home() {
        remap(&home.display().to_string(), "/cargo");
    }
    remap(&target.display().to_string(), "/target");
    for package in metadata["packages"].as_array().into_iter().flatten() {
        // Packages without a source are local directories.
        if let (true, Some(path), Some(name)) =
            (package["source"].is_null(), package["manifest_path"].as_str(), package["name"].as_str())
            && let Some(directory) = Path::new(path).parent()
        {
            remap(&directory.display().to_string(), &format!("/{name}"));
        }
    }
    flags
}

/// Returns cargo's home directory, which holds the sources of registry packages.
pub(crate) fn cargo_home() -> Option<PathBuf> {
    env::var_os("CARGO_HOME")
        .map(PathBuf::from)
        .or_else(|| env::var_os("HOME").map(|home| PathBuf::from(home).join(".cargo")))
}

/// Returns the name of the target directory in which the plugins of a workspace share their compiled dependencies.
/// Plugins with different flags get different directories, because each would replace the other's dependencies.
fn target_directory_name(workspace: &Path, flags: &[String]) -> String {
    digest(&[workspace.as_os_str().as_encoded_bytes(), flags.join("\0").as_bytes()])
}

/// Runs cargo to completion. `command` must request JSON messages. Only the compiler's errors are retained,
/// because warnings about other packages would bury them.
pub(crate) fn run(command: &mut Command, on_artifact: &mut dyn FnMut(&Artifact)) -> io::Result<CargoOutput> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut stderr =
        child.stderr.take().ok_or_else(|| io::Error::other("failed to capture cargo's standard error"))?;
    let stdout =
        child.stdout.take().ok_or_else(|| io::Error::other("failed to capture cargo's standard output"))?;
    // Read both streams concurrently, because a full pipe would block cargo.
    let errors = thread::spawn(move || {
        let mut bytes = Vec::new();
        stderr.read_to_end(&mut bytes).map(|_| bytes)
    });
    let (mut diagnostics, mut other) = (String::new(), String::new());
    for line in BufReader::new(stdout).lines() {
        let line = line?;
        match serde_json::from_str::<Value>(&line) {
            Ok(message) => {
                if let Some(artifact) = parse_artifact(&message) {
                    on_artifact(&artifact);
                }
                diagnostics.push_str(compiler_error(&message).unwrap_or_default());
            }
            Err(_) => other.extend([line.as_str(), "\n"]),
        }
    }
    let errors = errors
        .join()
        .map_err(|_| io::Error::other("the thread that reads cargo's standard error panicked"))??;
    let status = child.wait()?;
    let mut output = diagnostics;
    output.push_str(&String::from_utf8_lossy(&errors));
    output.push_str(&other);
    if !status.success() {
        // A compiler that was killed prints nothing itself.
        output.push_str(&format!("cargo failed with {status}"));
    }
    Ok(CargoOutput { success: status.success(), output })
}

fn parse_artifact(message: &Value) -> Option<Artifact> {
    if message["reason"] != "compiler-artifact" {
        return None;
    }
    Some(Artifact {
        name: message["target"]["name"].as_str()?.to_owned(),
        manifest: message["manifest_path"].as_str()?.into(),
        files: message["filenames"].as_array()?.iter().filter_map(Value::as_str).map(PathBuf::from).collect(),
        fresh: message["fresh"].as_bool().unwrap_or(false),
    })
}

/// Returns the rendered text of a compiler message if it is an error.
fn compiler_error(message: &Value) -> Option<&str> {
    let diagnostic = &message["message"];
    let rendered = diagnostic["rendered"].as_str()?;
    // Skip the error count, which cargo also prints.
    (diagnostic["level"] == "error" && !rendered.starts_with("error: aborting due to")).then_some(rendered)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn artifacts_are_reported_and_other_output_is_captured() {
        let mut names = Vec::new();
        let mut command = shell(
            r#"echo '{"reason":"compiler-artifact","manifest_path":"/p/Cargo.toml","target":{"name":"p"},"filenames":["/t/p.wasm"],"fresh":true}'
               echo '{"reason":"build-finished","success":true}'; echo plain; echo warned >&2"#,
        );
        let outcome = run(&mut command, &mut |artifact| names.push(artifact.clone())).unwrap();
        assert!(outcome.success);
        assert_eq!(outcome.output, "warned\nplain\n");
        let expected = Artifact {
            name: "p".into(),
            manifest: "/p/Cargo.toml".into(),
            files: vec!["/t/p.wasm".into()],
            fresh: true,
        };
        assert_eq!(names, [expected]);
    }

    #[test]
    fn compiler_errors_come_first_and_warnings_are_dropped() {
        let mut command = shell(
            r#"echo "error: could not compile" >&2
               printf '%s\n' '{"reason":"compiler-message","message":{"level":"warning","rendered":"warning: of the SDK\n"}}'
               printf '%s\n' '{"reason":"compiler-message","message":{"level":"error","rendered":"error: of the plugin\n"}}'
               printf '%s\n' '{"reason":"compiler-message","message":{"level":"error","rendered":"error: aborting due to 1 previous error\n"}}'"#,
        );
        let outcome = run(&mut command, &mut |_| {}).unwrap();
        assert_eq!(outcome.output, "error: of the plugin\nerror: could not compile\n");
    }

    #[test]
    fn failed_run_reports_output_and_exit_status() {
        let outcome = run(&mut shell("echo because >&2; exit 101"), &mut |_| {}).unwrap();
        assert!(!outcome.success);
        assert_eq!(outcome.output, "because\ncargo failed with exit status: 101");
        let outcome = run(&mut shell("kill -9 $$"), &mut |_| {}).unwrap();
        assert!(outcome.output.contains("signal: 9"), "{}", outcome.output);
    }

    #[test]
    fn large_output_does_not_block_the_build() {
        let outcome =
            run(&mut shell("yes error | head -c 300000 >&2; yes | head -c 300000"), &mut |_| {}).unwrap();
        assert!(outcome.success);
        assert!(outcome.output.len() >= 600_000);
    }

    #[test]
    fn other_workspaces_and_flags_get_separate_target_directories() {
        let name = |path, flags: &[String]| target_directory_name(Path::new(path), flags);
        assert_ne!(name("/a/counter", &[]), name("/b/counter", &[]));
        assert_ne!(name("/a/counter", &[]), name("/a/counter", &["-g".into()]));
    }
}
