//! The Python client: ruff, mypy, and pytest against the installed wheel.

use super::{
    Client, Language, Server,
    availability::{download, require, unavailable},
    workspace::{self, Workspace},
};
use crate::cargo::{run, succeeds};
use anyhow::{Context, Result};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

pub(super) const LANGUAGE: Language =
    Language { name: "python", ready, check, install, test, generate: Some(generate) };

/// The environment with the linters, the code generator and the build backend.
const TOOLS: &str = "dev";
/// The environment with only the wheel, its dependencies and pytest.
const INSTALLED: &str = "test";

fn ready() -> Result<()> {
    require("Python", Command::new("python3").arg("--version"), (3, 11))?;
    if !succeeds(Command::new("python3").args(["-c", "import ensurepip, venv"])) {
        return Err(unavailable("Python's venv module is not installed (on Debian, install python3-venv)"));
    }
    Ok(())
}

fn check(workspace: &Workspace) -> Result<()> {
    let (tools, copy) = (environment(workspace, TOOLS)?, workspace.copy_sources()?);
    run(python(&tools, &workspace.source).args(["tools/generate.py", "--check"]))?;
    run(python(&tools, &copy).args(["-m", "ruff", "format", "--check"]))?;
    run(python(&tools, &copy).args(["-m", "ruff", "check"]))?;
    run(python(&tools, &copy).args(["-m", "mypy"]))
}

fn generate(workspace: &Workspace) -> Result<()> {
    run(python(&environment(workspace, TOOLS)?, &workspace.source).arg("tools/generate.py"))
}

fn install(workspace: &Workspace) -> Result<Vec<Client>> {
    let (installed, copy) = (environment(workspace, INSTALLED)?, workspace.copy_sources()?);
    workspace.if_changed("wheel", &["pyproject.toml", "README.md", "src", "tools"], || {
        let dist = copy.join("dist");
        workspace::recreate(&dist)?;
        run(python(&environment(workspace, TOOLS)?, &copy).args([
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

fn test(workspace: &Workspace, server: &Server) -> Result<()> {
    let (installed, copy) = (environment(workspace, INSTALLED)?, workspace.copy_sources()?);
    run(server.provide(python(&installed, &copy).args(["-m", "pytest", "--quiet"])))
}

/// Creates or updates a virtual environment from its pinned requirements, and returns its interpreter.
fn environment(workspace: &Workspace, name: &str) -> Result<PathBuf> {
    let (directory, requirements) = (workspace.cache.join(name), format!("tools/requirements-{name}.txt"));
    let interpreter = directory.join("bin/python");
    workspace.if_changed(name, &[&requirements], || {
        run(Command::new("python3").args(["-m", "venv"]).arg(&directory))?;
        download(pip_install(&interpreter, &workspace.source).args(["--requirement", &requirements]))
    })?;
    Ok(interpreter)
}

/// Runs in isolated mode, so that nothing is imported from the working directory or from `PYTHONPATH`.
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
