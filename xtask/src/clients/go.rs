//! Checks, installs and tests the Go client library. Also runs the native checks of the typed Go SDK, which
//! use the same tools.

use super::{
    Client, Language, Server,
    workspace::{self, Workspace},
};
use crate::{
    availability::{download, require},
    cargo::run,
    paths,
};
use anyhow::{Context, Result, ensure};
use std::{
    env,
    ffi::{OsStr, OsString},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

pub(super) const LANGUAGE: Language = Language {
    name: "go",
    check_toolchain,
    check,
    install,
    api_listing_command,
    test,
    generate: Some(generate),
};

/// The minimum Go version, which equals the `go` directive of the module.
const VERSION_MIN: (u32, u32) = (1, 26);
/// The package of the generated code.
const GENERATED_PACKAGE: &str = "quoratev1";
/// The directory of `probe`, the test plugin of the typed SDK, which also contains the SDK's tests.
const PROBE: &str = "tests/typed/go";
const SDK: &str = "guest-sdk/go";
const PROTOS: [&str; 7] = ["commands", "consumers", "groups", "outbox", "plugins", "quorate", "ranges"];

/// Returns a command that prefers the Go from `cargo xtask setup --go`, and never downloads a toolchain.
fn program(name: impl AsRef<OsStr>, directory: &Path) -> Command {
    let mut command = Command::new(name);
    let path = env::var_os("PATH").unwrap_or_default();
    if let Ok(path) = env::join_paths(crate::go::bin_directory().into_iter().chain(env::split_paths(&path))) {
        command.env("PATH", path);
    }
    // Without cgo, the first build is faster and needs no C compiler.
    command.current_dir(directory).envs([("GOTOOLCHAIN", "local"), ("GOWORK", "off"), ("CGO_ENABLED", "0")]);
    command
}

fn go(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = program("go", directory);
    command.args(arguments);
    command
}

fn check_toolchain() -> Result<()> {
    require("Go", &mut go(Path::new("/"), &["version"]), VERSION_MIN)
}

fn check(workspace: &Workspace) -> Result<()> {
    let checkout = paths::checkout();
    let inputs = [workspace.source.clone(), workspace::protos(), checkout.join(SDK), checkout.join(PROBE)];
    workspace.run_if_changed("check", &inputs, || run_checks(workspace))
}

fn run_checks(workspace: &Workspace) -> Result<()> {
    let source = workspace.copy_sources()?;
    let directories = ["clients/go", SDK, PROBE];
    let format = program("gofmt", paths::checkout())
        .args(["-s", "-d"])
        .args(directories)
        .output()
        .context("cannot start gofmt")?;
    ensure!(
        format.status.success() && format.stdout.is_empty(),
        "run `gofmt -s -w {}`:\n{}",
        directories.join(" "),
        String::from_utf8_lossy(&[format.stdout, format.stderr].concat())
    );
    download(&mut go(&source, &["mod", "download"]))?;
    let tools = build_tools(workspace)?;
    workspace::ensure_fresh(&run_generator(workspace, &tools)?, &workspace.source.join(GENERATED_PACKAGE))?;
    let lint = |module: &Path, packages: &[&str]| {
        run(go(module, &["vet"]).args(packages))?;
        run(program(tools.join("staticcheck"), module).args(packages))
    };
    let [probe, template] = typed_plugins(workspace)?;
    // Parts of the SDK's other packages are unused outside WebAssembly.
    lint(
        &probe,
        &[
            ".",
            "./stub",
            "quorate/admitusers",
            "quorate/caller",
            "quorate/internal/...",
            "quorate/keyspace",
            "quorate/outbox",
            "quorate/ranges",
            "quorate/typed/...",
        ],
    )?;
    [source.join("tools"), source, template].iter().try_for_each(|module| lint(module, &["./..."]))
}

/// Returns the modules of the probe and of a project created from the typed template.
fn typed_plugins(workspace: &Workspace) -> Result<[PathBuf; 2]> {
    let (sdk, project) = (paths::checkout().join(SDK), workspace.cache.join("template"));
    workspace::mirror(&sdk.join("template/typed"), &project)?;
    workspace::mirror(&sdk.join("quorate"), &project.join("quorate"))?;
    Ok([paths::checkout().join(PROBE), project])
}

/// Builds the tools that `tools/go.mod` pins, and returns their directory.
fn build_tools(workspace: &Workspace) -> Result<PathBuf> {
    let module = workspace.copy_sources()?.join("tools");
    let tools = workspace.cache.join("tools");
    download(&mut go(&module, &["mod", "download"]))?;
    run(go(&module, &["install", "-buildvcs=false", "tool"]).env("GOBIN", &tools))?;
    Ok(tools)
}

/// Generates the code into the cache, and returns its directory.
fn run_generator(workspace: &Workspace, tools: &Path) -> Result<PathBuf> {
    let output = workspace.cache.join("generated");
    workspace::recreate(&output)?;
    run(Command::new(tools.join("generate"))
        .args([tools, &workspace::protos(), &output])
        .args(PROTOS.map(|name| format!("quorate/v1/{name}.proto"))))?;
    Ok(output)
}

fn generate(workspace: &Workspace) -> Result<()> {
    let generated = run_generator(workspace, &build_tools(workspace)?)?;
    workspace::mirror(&generated, &workspace.source.join(GENERATED_PACKAGE))
}

/// Builds the driver and the quickstart in a new module that depends on the library, as the README describes.
fn install(workspace: &Workspace) -> Result<Vec<Client>> {
    let source = workspace.copy_sources()?;
    let (module, bin) = (workspace.cache.join("application"), workspace.cache.join("bin"));
    download(&mut go(&source, &["mod", "download"]))?;
    workspace.run_if_changed("install", &["."], || {
        workspace::recreate(&module)?;
        workspace::mirror(&source.join("internal/driver"), &module.join("driver"))?;
        workspace::mirror(&source.join("examples/quickstart"), &module.join("quickstart"))?;
        // With these checksums, Go does not need to reach the checksum database.
        fs::copy(source.join("go.sum"), module.join("go.sum")).context("cannot copy go.sum")?;
        run(&mut go(&module, &["mod", "init", "application"]))?;
        let dependency = ["-require=quorate/client@v0.5.0", "-replace=quorate/client=../source"];
        run(go(&module, &["mod", "edit"]).args(dependency))?;
        download(&mut go(&module, &["mod", "tidy"]))?;
        run(go(&module, &["install", "-buildvcs=false", "./..."]).env("GOBIN", &bin))
    })?;
    let line = |name| vec![bin.join(name).into()];
    Ok(vec![Client { name: "go", driver: line("driver"), quickstart: line("quickstart") }])
}

fn api_listing_command(workspace: &Workspace) -> Result<Vec<OsString>> {
    let (source, program) = (workspace.copy_sources()?, workspace.cache.join("bin/surface"));
    workspace.run_if_changed("surface", &["tools"], || {
        run(go(&source.join("tools"), &["build", "-buildvcs=false", "-o"]).arg(&program).arg("./surface"))
    })?;
    Ok(vec![program.into(), paths::checkout().into()])
}

fn test(workspace: &Workspace, server: &Server) -> Result<()> {
    // Go's test cache does not notice a new server binary or new vectors.
    let arguments = ["test", "-count=1", "-timeout=5m", "-vet=off"];
    for module in typed_plugins(workspace)? {
        run(go(&module, &arguments).args([".", "quorate/typed/access"]))?;
    }
    let mut tests = go(&workspace.cache.join("application"), &arguments);
    run(server.set_environment(tests.arg("quorate/client/...")))
}
