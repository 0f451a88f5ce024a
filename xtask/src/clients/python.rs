//! Checks the Python client library with ruff and mypy, and tests the installed wheel with pytest. The guest
//! SDK and all other Python files are checked with the same tools.

use super::{
    Client, Language, Server,
    workspace::{self, Workspace},
};
use crate::{
    availability::{download, require, unavailable},
    build_copy,
    cargo::{run, succeeds},
    paths,
};
use anyhow::{Context, Result};
use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

pub(super) const LANGUAGE: Language = Language {
    name: "python",
    check_toolchain,
    check,
    install,
    api_listing_command,
    test,
    generate: Some(generate),
};

/// The environment with the linters, the code generator and the build backend.
const TOOLS_VENV: &str = "dev";
/// The environment with only the wheel, its dependencies and pytest.
const TEST_VENV: &str = "test";
const SDK: &str = "guest-sdk/python";
/// The directories whose Python files are linted with the SDK's settings.
const LINTED: [&str; 4] = ["benchmarks", "examples", "guest-sdk", "tests"];
/// The directories whose Python files are not source, and so need no annotations.
const TESTS: [&str; 2] = ["guest-sdk/python/tests", "tests"];
/// The tests that assert the static types of the SDK and of generated stubs.
const TYPE_TESTS: [&str; 4] = [
    "guest-sdk/python/tests/test_callbacks.py",
    "guest-sdk/python/tests/test_definitions.py",
    "guest-sdk/python/tests/test_indexes.py",
    "tests/typed/python/probe_stub.py",
];
/// The test plugin that provides the module `machine`, which the SDK and its tests import.
const PROBE: &str = "tests/typed/python";

fn check_toolchain() -> Result<()> {
    require("Python", Command::new("python3").arg("--version"), (3, 15))?;
    if !succeeds(Command::new("python3").args(["-c", "import ensurepip, venv"])) {
        return Err(unavailable("Python's venv module is not installed (on Debian, install python3-venv)"));
    }
    Ok(())
}

fn check(workspace: &Workspace) -> Result<()> {
    let files = linted_files()?;
    let settings = paths::checkout().join(SDK).join("pyproject.toml");
    let mut inputs = vec![workspace.source.clone(), workspace::protos(), settings];
    inputs.extend_from_slice(&files);
    workspace.run_if_changed("check", &inputs, || {
        let tools = environment(workspace, TOOLS_VENV)?;
        check_client(workspace, &tools)?;
        lint(&tools, &files)?;
        check_types(workspace, &tools, &files)
    })
}

/// Returns the absolute paths of the Python files in [`LINTED`].
fn linted_files() -> Result<Vec<PathBuf>> {
    let mut files = build_copy::with_extensions(&["py", "pyi"])?;
    files.retain(|file| LINTED.iter().any(|directory| file.starts_with(directory)));
    Ok(files.iter().map(|file| paths::checkout().join(file)).collect())
}

fn check_client(workspace: &Workspace, tools: &Path) -> Result<()> {
    let copy = workspace.copy_sources()?;
    run(python(tools, &workspace.source).args(["tools/generate.py", "--check"]))?;
    run(python(tools, &copy).args(["-m", "ruff", "format", "--check"]))?;
    run(python(tools, &copy).args(["-m", "ruff", "check"]))?;
    run(python(tools, &copy).args(["-m", "mypy"]))
}

fn lint(tools: &Path, files: &[PathBuf]) -> Result<()> {
    for task in [&["format", "--check"][..], &["check"]] {
        run(sdk_tool(tools, "ruff").args(task).args(["--no-cache", "--config=pyproject.toml"]).args(files))?;
    }
    Ok(())
}

/// Type-checks the source among `files`, and [`TYPE_TESTS`].
fn check_types(workspace: &Workspace, tools: &Path, files: &[PathBuf]) -> Result<()> {
    let root = paths::checkout();
    let mypy = || {
        let mut command = sdk_tool(tools, "mypy");
        command
            .args(["--strict", "--follow-imports=silent", "--cache-dir"])
            .arg(workspace.cache.join("sdk-mypy"));
        command
    };
    let mut sources = files.to_vec();
    sources.retain(|file| !TESTS.iter().any(|tests| file.starts_with(root.join(tests))));
    let plugins: Vec<&Path> =
        sources.iter().filter(|file| file.ends_with("machine.py")).filter_map(|file| file.parent()).collect();
    let others = sources.iter().filter(|file| !plugins.iter().any(|plugin| file.starts_with(plugin)));
    run(mypy().env("MYPYPATH", root.join(PROBE)).args(others).args(TYPE_TESTS.map(|path| root.join(path))))?;
    // Each plugin needs its own run, because all of them have a module `machine`.
    for plugin in plugins {
        run(mypy().arg(plugin))?;
    }
    Ok(())
}

/// Runs a tool in the guest SDK's directory, without writing bytecode to the checkout.
fn sdk_tool(interpreter: &Path, module: &str) -> Command {
    let mut command = python(interpreter, &paths::checkout().join(SDK));
    command.args(["-B", "-m", module]);
    command
}

/// Returns a command that runs a pinned development tool in the library's directory.
pub(crate) fn tool(module: &str) -> Result<Command> {
    check_toolchain()?;
    let workspace = Workspace::new(LANGUAGE.name)?;
    let mut command = python(&environment(&workspace, TOOLS_VENV)?, &workspace.source);
    command.args(["-m", module]);
    Ok(command)
}

fn generate(workspace: &Workspace) -> Result<()> {
    run(python(&environment(workspace, TOOLS_VENV)?, &workspace.source).arg("tools/generate.py"))
}

fn install(workspace: &Workspace) -> Result<Vec<Client>> {
    let (installed, copy) = (environment(workspace, TEST_VENV)?, workspace.copy_sources()?);
    workspace.run_if_changed("wheel", &["pyproject.toml", "README.md", "src", "tools"], || {
        let dist = copy.join("dist");
        workspace::recreate(&dist)?;
        run(python(&environment(workspace, TOOLS_VENV)?, &copy).args([
            "-m",
            "hatchling",
            "build",
            "-t",
            "wheel",
        ]))?;
        let wheel = fs::read_dir(&dist)?.next().context("the build produced no wheel")??.path();
        run(pip_install(&installed, &copy)
            .args(["--no-index", "--no-deps", "--force-reinstall"])
            .arg(wheel))?;
        run(python(&installed, &copy).args(["-m", "pip", "check"]))
    })?;
    let script = |path: &str| vec![installed.clone().into(), "-I".into(), copy.join(path).into_os_string()];
    let driver = |api: &str| [script("conformance/driver.py"), vec![api.into()]].concat();
    Ok(vec![
        Client { name: "python", driver: driver("blocking"), quickstart: script("examples/quickstart.py") },
        Client { name: "python-asyncio", driver: driver("asyncio"), quickstart: Vec::new() },
    ])
}

fn api_listing_command(workspace: &Workspace) -> Result<Vec<OsString>> {
    let script = workspace.source.join("tools/surface.py");
    Ok(vec![environment(workspace, TEST_VENV)?.into(), "-IB".into(), script.into()])
}

fn test(workspace: &Workspace, server: &Server) -> Result<()> {
    let (installed, copy) = (environment(workspace, TEST_VENV)?, workspace.copy_sources()?);
    run(sdk_tool(&installed, "pytest").args(["--quiet", "-p", "no:cacheprovider"]))?;
    run(server.set_environment(python(&installed, &copy).args(["-m", "pytest", "--quiet"])))
}

/// Creates or updates a virtual environment from its pinned requirements, and returns its interpreter.
fn environment(workspace: &Workspace, name: &str) -> Result<PathBuf> {
    let (directory, requirements) = (workspace.cache.join(name), format!("tools/requirements-{name}.txt"));
    let interpreter = directory.join("bin/python");
    workspace.run_if_changed(name, &[&requirements], || {
        run(Command::new("python3").args(["-m", "venv"]).arg(&directory))?;
        download(pip_install(&interpreter, &workspace.source).args(["--requirement", &requirements]))
    })?;
    Ok(interpreter)
}

/// Returns a Python command in isolated mode, so that nothing is imported from the working directory or from
/// `PYTHONPATH`.
fn python(interpreter: &Path, directory: &Path) -> Command {
    let mut command = Command::new(interpreter);
    command.arg("-I").current_dir(directory);
    command
}

fn pip_install(interpreter: &Path, directory: &Path) -> Command {
    let mut command = python(interpreter, directory);
    command.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]);
    command
}
