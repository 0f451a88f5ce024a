//! Checks, installs and tests the Go client library. Also lints all other Go code, and runs the native tests of
//! the typed Go SDK.

use super::{
    Client, Language, Server,
    workspace::{self, Workspace},
};
use crate::{
    availability::{download, or_skip, require},
    build_copy,
    cargo::run,
    paths,
};
use anyhow::{Context, Result, ensure};
use std::{
    collections::BTreeSet,
    env,
    ffi::{OsStr, OsString},
    fmt::Write,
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
const VERSION_MIN: (u32, u32) = (1, 27);
/// The package of the generated code.
const GENERATED_PACKAGE: &str = "quoratev1";
/// The directory of `probe`, the test plugin of the typed SDK, which also contains the SDK's tests.
const PROBE: &str = "tests/typed/go";
const SDK: &str = "guest-sdk/go";
const TYPED_TEMPLATE: &str = "guest-sdk/go/template/typed";
/// The file that marks a directory as a plugin.
const PLUGIN_SOURCE: &str = "machine.go";
const PROTOS: [&str; 7] = ["commands", "consumers", "groups", "outbox", "plugins", "quorate", "ranges"];

/// A platform for which code is linted. Empty values select the host.
struct Target {
    name: &'static str,
    os: &'static str,
    architecture: &'static str,
    vet_flags: &'static [&'static str],
}

const NATIVE: Target = Target { name: "native", os: "", architecture: "", vet_flags: &[] };
/// `cabi_realloc` converts an address in static memory to a pointer, and `go vet` cannot ignore a single line.
const WASM: Target =
    Target { name: "wasm", os: "wasip1", architecture: "wasm", vet_flags: &["-unsafeptr=false"] };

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

/// Checks every Go file in the repository. Each project has its own stamp, because some have large dependencies.
fn check(workspace: &Workspace) -> Result<()> {
    let files = build_copy::with_extensions(&["go"])?;
    check_format(&files)?;
    let tools = build_tools(workspace)?;
    for project in files.iter().map(|file| project_of(file)).collect::<Result<BTreeSet<_>>>()? {
        let module = module_of(workspace, project)?;
        let is_guest = project.starts_with(SDK) || module.join(PLUGIN_SOURCE).exists();
        let targets: &[Target] = if is_guest { &[NATIVE, WASM] } else { &[NATIVE] };
        let (step, inputs) = (format!("lint/{}", project.display()), [&module, Path::new("tools/go.mod")]);
        let subject = format!("the lints of {}", project.display());
        let result = workspace.run_if_changed(&step, &inputs, || lint(workspace, &tools, &module, targets));
        or_skip(&subject, result).context(subject)?;
    }
    workspace.run_if_changed("check", &[&workspace.source, &workspace::protos()], || {
        workspace::ensure_fresh(&run_generator(workspace, &tools)?, &workspace.source.join(GENERATED_PACKAGE))
    })
}

fn check_format(files: &BTreeSet<PathBuf>) -> Result<()> {
    let mut gofmt = program("gofmt", paths::checkout());
    let format = gofmt.args(["-s", "-d"]).args(files).output().context("cannot start gofmt")?;
    ensure!(
        format.status.success() && format.stdout.is_empty(),
        "run `gofmt -s -w .`:\n{}",
        String::from_utf8_lossy(&[format.stdout, format.stderr].concat())
    );
    Ok(())
}

fn lint(workspace: &Workspace, tools: &Path, module: &Path, targets: &[Target]) -> Result<()> {
    download(&mut go(module, &["mod", "download"]))?;
    let mut matrix = String::new();
    for Target { name, os, architecture, vet_flags } in targets {
        let platform = [("GOOS", os), ("GOARCH", architecture)];
        run(go(module, &["vet"]).args(*vet_flags).arg("./...").envs(platform))?;
        writeln!(matrix, "{name}: GOOS={os} GOARCH={architecture}")?;
    }
    // With a matrix, code counts as unused only if no target uses it.
    let path = workspace.cache.join("matrix");
    workspace::write(&path, matrix)?;
    run(program(tools.join("staticcheck"), module).args(["-matrix", "./..."]).stdin(fs::File::open(path)?))
}

/// Returns the directory of the module or plugin that contains `file`. Both are relative to the checkout.
fn project_of(file: &Path) -> Result<&Path> {
    let contains = |directory: &Path, name| paths::checkout().join(directory).join(name).exists();
    file.ancestors()
        .find(|directory| contains(directory, "go.mod") || contains(directory, PLUGIN_SOURCE))
        .with_context(|| format!("cannot lint {}, which belongs to no Go module", file.display()))
}

/// Returns the directory in which Go can build `project`. A plugin without the SDK, such as a template, is completed
/// in the cache.
fn module_of(workspace: &Workspace, project: &Path) -> Result<PathBuf> {
    let source = paths::checkout().join(project);
    if !source.join(PLUGIN_SOURCE).exists() || source.join("quorate").exists() {
        return Ok(source);
    }
    let (sdk, module) = (paths::checkout().join(SDK), workspace.cache.join("plugins").join(project));
    workspace::mirror(&source, &module)?;
    workspace::mirror(&sdk.join("quorate"), &module.join("quorate"))?;
    if !module.join("go.mod").exists() {
        fs::copy(sdk.join("template/go.mod"), module.join("go.mod")).context("cannot copy go.mod")?;
    }
    Ok(module)
}

/// Builds the tools that `tools/go.mod` pins, and returns their directory.
fn build_tools(workspace: &Workspace) -> Result<PathBuf> {
    let module = workspace.copy_sources()?.join("tools");
    let tools = workspace.cache.join("tools");
    workspace.run_if_changed("tools", &["tools"], || {
        download(&mut go(&module, &["mod", "download"]))?;
        run(go(&module, &["install", "-buildvcs=false", "tool"]).env("GOBIN", &tools))
    })?;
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
    for project in [PROBE, TYPED_TEMPLATE] {
        let module = module_of(workspace, Path::new(project))?;
        run(go(&module, &arguments).args([".", "quorate/..."]))?;
    }
    let mut tests = go(&workspace.cache.join("application"), &arguments);
    run(server.set_environment(tests.arg("quorate/client/...")))
}
