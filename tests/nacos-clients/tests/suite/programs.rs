//! Builds and runs test programs that use published Nacos client libraries, installed from their registries.
//! If a toolchain or its packages are unavailable, the program is reported as skipped.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// JVM options for programs that run for only seconds, where the optimizing compiler and a parallel garbage
/// collector cost more CPU time than they save.
const SHORT_LIVED: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// The command that starts a program, or the reason why the program is unavailable.
pub(crate) type Runtime = Result<Command, String>;

pub(crate) fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("programs").join(path)
}

pub(crate) fn say(line: &str) {
    // Unlike `eprintln!`, a direct write is not captured by the test harness, so it is visible when the test
    // passes.
    let _ = writeln!(io::stderr(), "{}", line.replace('\n', " "));
}

/// Runs a command. On failure, the error contains its output.
fn try_run(command: &mut Command) -> Result<(), String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = [output.stderr, output.stdout].concat();
    Err(format!("{command:?}: {}", String::from_utf8_lossy(&said)))
}

/// Waits until no other test uses a build tool. The lock is a file, because each test is a process.
fn lock(tool: &str) -> File {
    let file = File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{tool}.lock")));
    file.and_then(|file| file.lock().map(|()| file)).expect("the lock file can be created and locked")
}

/// Runs the installation `steps` once, in a dedicated directory that is cached between runs. Returns that
/// directory.
fn install(name: &str, steps: impl FnOnce(&Path) -> Result<(), String>) -> Result<PathBuf, String> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let done = folder.join("installed");
    if !done.exists() {
        fs::create_dir_all(&folder).map_err(|error| error.to_string())?;
        steps(&folder)?;
        fs::write(done, "").map_err(|error| error.to_string())?;
    }
    Ok(folder)
}

/// Installs `package`, a pinned pip requirement, and returns the command that runs the Python script
/// `program`.
pub(crate) fn python(package: &str, program: &str) -> Runtime {
    let _lock = lock("pip");
    let folder = install(&format!("python-{package}"), |folder| {
        try_run(Command::new("python3").args(["-m", "venv"]).arg(folder))?;
        // Precompiling thousands of modules is wasteful, because a program imports only a few.
        let arguments = ["install", "--quiet", "--no-compile", package];
        try_run(Command::new(folder.join("bin/pip")).args(arguments))
    })?;
    let mut python = Command::new(folder.join("bin/python"));
    python.arg(source(program));
    Ok(python)
}

/// Builds a package of the Go module in `programs/go`, and returns the command that runs it.
pub(crate) fn go(package: &str) -> Runtime {
    /// Disables optimization, which would take longer than running the program.
    const BUILD: [&str; 4] = ["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-w", "-o"];
    // Concurrent builds would each compile the shared dependencies.
    let _lock = lock("go");
    let source = source("go");
    try_run(Command::new("go").args(["mod", "download"]).current_dir(&source))?;
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("go-{package}"));
    let package = format!("./{package}");
    let built = try_run(Command::new("go").args(BUILD).arg(&program).arg(package).current_dir(source));
    // The dependencies are installed, so a build failure is a bug and not a reason to skip.
    built.unwrap_or_else(|error| panic!("{error}"));
    Ok(Command::new(program))
}

/// Builds a Java project with the dependencies in its `pom.xml`, and returns the command that runs `class`.
pub(crate) fn java(project: &str, class: &str) -> Runtime {
    let _lock = lock("maven");
    // Maven can run without a JDK, so check for the compiler separately.
    try_run(Command::new("javac").arg("-version"))?;
    let source = source(project);
    let folder = install(&format!("java-{project}"), |folder| {
        let output = format!("-DoutputDirectory={}", folder.join("lib").display());
        let maven = ["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", &output];
        try_run(Command::new("mvn").args(maven).current_dir(&source))
    })?;
    let classes = folder.join(format!("classes-of-{class}"));
    let files = fs::read_dir(&source).expect("the project directory exists").map(|file| file.expect("a file").path());
    let files = files.filter(|file| file.extension().is_some_and(|extension| extension == "java"));
    let mut compile = Command::new("javac");
    compile.args(SHORT_LIVED.map(|argument| format!("-J{argument}")));
    compile.arg("-parameters").arg("-cp").arg(folder.join("lib/*")).arg("-d").arg(&classes).args(files);
    // The dependencies are installed, so a build failure is a bug and not a reason to skip.
    try_run(&mut compile).unwrap_or_else(|error| panic!("{error}"));
    let mut path = OsString::from(classes);
    path.push(":");
    path.push(folder.join("lib/*"));
    let mut java = Command::new("java");
    java.args(SHORT_LIVED);
    // The clients store their caches in the user's home directory.
    java.args([OsStr::new("-Duser.home=."), OsStr::new("-cp"), &path, OsStr::new(class)]);
    Ok(java)
}

/// Builds the separate workspace in `programs/rust`, and returns the command that runs its program.
pub(crate) fn rust() -> Runtime {
    let manifest = source("rust/Cargo.toml");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("rust");
    let cargo = |subcommand: &str| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.arg(subcommand).arg("--locked").arg("--manifest-path").arg(&manifest);
        cargo.env("CARGO_TARGET_DIR", &target);
        cargo
    };
    try_run(&mut cargo("fetch"))?;
    // The dependencies are installed, so a build failure is a bug and not a reason to skip.
    try_run(cargo("build").arg("--examples")).unwrap_or_else(|error| panic!("{error}"));
    Ok(Command::new(target.join("debug/examples/nacos-sdk-list")))
}

/// Runs a program in a new directory, which is passed as its last argument. Asserts that it succeeds and
/// prints `accepted`. Skips an unavailable program.
pub(crate) fn accepts(name: &str, runtime: Runtime, arguments: &[&str], folder: &Path) {
    let mut program = match runtime {
        Ok(program) => program,
        Err(why) => return quorate_skip::say_skipped(name, &why),
    };
    fs::create_dir(folder).expect("the directory is created");
    let run = program.args(arguments).arg(folder).current_dir(folder).stdin(Stdio::null()).output();
    let output = run.unwrap_or_else(|error| panic!("cannot start {name}: {error}"));
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    assert!(
        output.status.success() && said.contains("accepted"),
        "{name} exited with {}:\n{said}",
        output.status
    );
    say(&format!("{name} passed"));
}
