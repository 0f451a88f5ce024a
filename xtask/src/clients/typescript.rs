//! The TypeScript client: an npm package, tested in Node.js and in Chromium.

pub(crate) mod recipes;
mod sdk;
mod services;

use super::{
    Client, Language, Server,
    workspace::{self, Workspace},
};
use crate::{
    availability::{download, require},
    cargo, keycloak, paths, setup,
};
use anyhow::{Context, Result};
use std::{
    env,
    ffi::OsString,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

pub(super) const LANGUAGE: Language = Language {
    name: "typescript",
    check_toolchain,
    check,
    install,
    api_listing_command,
    test,
    generate: None,
};

/// The environment variable with the path of the browser.
pub(crate) const CHROMIUM_VARIABLE: &str = "QUORATE_CHROMIUM";
/// The application in the cache that depends on the packed library.
const APPLICATION: &str = "application";
/// The development dependencies that the tests import.
const TEST_TOOLS: [&str; 6] =
    ["esbuild", "oidc-client-ts", "oidc-provider", "playwright-core", "react", "react-dom"];

pub(crate) fn check_toolchain() -> Result<()> {
    require("Node.js", Command::new("node").arg("--version"), (26, 0))?;
    require("npm", Command::new("npm").arg("--version"), (10, 0))
}

pub(crate) fn npm(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new("npm");
    command.current_dir(directory).args(arguments).arg("--ignore-scripts");
    command.args(["--no-audit", "--no-fund", "--no-update-notifier", "--prefer-offline", "--loglevel=error"]);
    command
}

/// Type-checks and compiles a copy of the sources, and returns its directory.
fn build(workspace: &Workspace) -> Result<PathBuf> {
    let source = workspace.copy_sources()?;
    workspace.run_if_changed("tools", &["package.json", "package-lock.json"], || {
        download(&mut npm(&source, &["ci"]))
    })?;
    workspace.run_if_changed("build", &["."], || {
        // tsc does not remove the output of deleted sources.
        workspace::recreate(&source.join("dist"))?;
        workspace::recreate(&source.join("cjs/dist"))?;
        workspace::recreate(&source.join("build"))?;
        cargo::run(&mut npm(&source, &["run", "build"]))
    })?;
    Ok(source)
}

/// Makes the library's compiler and linters available below an existing directory. Node.js and npm also look for
/// packages in parent directories.
fn share_tools(workspace: &Workspace, directory: &Path) -> Result<()> {
    let (tools, link) = (build(workspace)?.join("node_modules"), directory.join("node_modules"));
    if !link.is_symlink() {
        symlink(tools, link).context("cannot link the TypeScript tools")?;
    }
    Ok(())
}

fn check(workspace: &Workspace) -> Result<()> {
    let source = build(workspace)?;
    workspace.run_if_changed("lint", &["."], || cargo::run(&mut npm(&source, &["run", "lint"])))?;
    sdk::check(workspace)?;
    recipes::check(workspace)?;
    services::check(workspace)
}

/// Writes the library's package to an existing directory.
pub(crate) fn pack(directory: &Path) -> Result<()> {
    check_toolchain()?;
    let source = build(&Workspace::new(LANGUAGE.name)?)?;
    cargo::run(npm(&source, &["pack"]).arg("--pack-destination").arg(directory))
}

fn install(workspace: &Workspace) -> Result<Vec<Client>> {
    let source = build(workspace)?;
    let application = workspace.cache.join(APPLICATION);
    workspace.run_if_changed("install", &["."], || {
        let packed = workspace.cache.join("packed");
        workspace::recreate(&packed)?;
        pack(&packed)?;
        let tarball = fs::read_dir(&packed)?.next().context("npm pack wrote no file")??.path();

        workspace::recreate(&application)?;
        workspace::mirror(&source.join("build"), &application)?;
        workspace::write(&application.join("package.json"), r#"{"private": true, "type": "module"}"#)?;
        download(npm(&application, &["install"]).arg(tarball))?;

        // Only the tests can resolve these, so the library must declare all its dependencies.
        let tools = application.join("test/node_modules");
        workspace::recreate(&tools)?;
        TEST_TOOLS.iter().try_for_each(|tool| {
            symlink(source.join("node_modules").join(tool), tools.join(tool))
                .with_context(|| format!("cannot link {tool}"))
        })
    })?;
    let node = |script: &str| vec!["node".into(), application.join(script).into_os_string()];
    Ok(vec![Client {
        name: "typescript",
        driver: node("conformance/driver.js"),
        quickstart: node("examples/quickstart.js"),
    }])
}

fn api_listing_command(workspace: &Workspace) -> Result<Vec<OsString>> {
    let source = build(workspace)?;
    Ok(vec![
        "node".into(),
        source.join("build/tools/surface.js").into(),
        source.into(),
        sdk::prepare(workspace)?.into(),
    ])
}

fn test(workspace: &Workspace, server: &Server) -> Result<()> {
    sdk::test(workspace)?;
    let mut tests = Command::new("node");
    tests.current_dir(workspace.cache.join(APPLICATION));
    tests.args(["--test", "--test-reporter=spec"]);
    tests.args(
        [
            "node", "batch", "browser", "chat", "live", "outages", "pages", "react", "sockets", "typed",
            "tutorial",
        ]
        .map(|name| format!("test/{name}.test.js")),
    );
    tests.env("QUORATE_CHECKOUT", paths::checkout());
    match chromium() {
        Ok(path) => {
            tests.env(CHROMIUM_VARIABLE, path);
        }
        Err(reason) => {
            quorate_skip::report_skipped("the TypeScript client in a browser", &format!("{reason:#}"));
        }
    }
    keycloak::provide_or_skip(&mut tests)?;
    cargo::run(server.set_environment(&mut tests))
}

/// Finds Chromium, and installs Debian's package if there is none.
pub(crate) fn chromium() -> Result<PathBuf> {
    let on_path = || {
        let directories = env::var_os("PATH")?;
        env::split_paths(&directories).map(|directory| directory.join("chromium")).find(|path| path.is_file())
    };
    if let Some(path) = env::var_os(CHROMIUM_VARIABLE).map(PathBuf::from).or_else(on_path) {
        return Ok(path);
    }
    setup::ensure_installed(&["chromium"])?;
    on_path().with_context(|| format!("chromium is not on PATH; set {CHROMIUM_VARIABLE}"))
}
