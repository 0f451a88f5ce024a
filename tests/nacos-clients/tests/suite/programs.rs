//! Builds and runs test programs that use published Nacos client libraries, installed from their registries.
//! If a toolchain or its packages are unavailable, the program is reported as skipped.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// JVM options for programs that run for only seconds, where the optimizing compiler and a parallel garbage
/// collector cost more CPU time than they save.
const JVM_OPTIONS: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// The command that starts a program, or the reason why the program is unavailable.
pub(crate) type ProgramCommand = Result<Command, String>;

pub(crate) fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("programs").join(path)
}

pub(crate) fn print_status(line: &str) {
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
    let printed = [output.stderr, output.stdout].concat();
    Err(format!("{command:?}: {}", String::from_utf8_lossy(&printed)))
}

/// Waits until no other test uses a build tool. The lock is a file, because each test is a process.
fn lock(tool: &str) -> File {
    let file = File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{tool}.lock")));
    file.and_then(|file| file.lock().map(|()| file)).expect("the lock file can be created and locked")
}

/// Runs the installation `steps` once, in a dedicated directory that is cached between runs. Returns that
/// directory.
fn install(name: &str, steps: impl FnOnce(&Path) -> Result<(), String>) -> Result<PathBuf, String> {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let marker = directory.join("installed");
    if !marker.exists() {
        fs::create_dir_all(&directory).map_err(|error| error.to_string())?;
        steps(&directory)?;
        fs::write(marker, "").map_err(|error| error.to_string())?;
    }
    Ok(directory)
}

/// Installs `package`, a pinned pip requirement, and returns the command that runs the Python script
/// `program`.
pub(crate) fn python(package: &str, program: &str) -> ProgramCommand {
    let _lock = lock("pip");
    let directory = install(&format!("python-{package}"), |directory| {
        try_run(Command::new("python3").args(["-m", "venv"]).arg(directory))?;
        // Precompiling thousands of modules is wasteful, because a program imports only a few.
        let arguments = ["install", "--quiet", "--no-compile", package];
        try_run(Command::new(directory.join("bin/pip")).args(arguments))
    })?;
    let mut python = Command::new(directory.join("bin/python"));
    python.arg(source(program));
    Ok(python)
}

/// Builds a package of the Go module in `programs/go`, and returns the command that runs it.
pub(crate) fn go(package: &str) -> ProgramCommand {
    /// Disables optimization, which would take longer than running the program.
    const BUILD_ARGUMENTS: [&str; 4] = ["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-w", "-o"];
    // Concurrent builds would each compile the shared dependencies.
    let _lock = lock("go");
    let source = source("go");
    try_run(Command::new("go").args(["mod", "download"]).current_dir(&source))?;
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("go-{package}"));
    let package = format!("./{package}");
    let built =
        try_run(Command::new("go").args(BUILD_ARGUMENTS).arg(&program).arg(package).current_dir(source));
    // The dependencies are installed, so a build failure is a bug and not a reason to skip.
    built.unwrap_or_else(|error| panic!("{error}"));
    Ok(Command::new(program))
}

/// Builds a Java project with the dependencies in its `pom.xml`, and returns the command that runs `class`.
pub(crate) fn java(project: &str, class: &str) -> ProgramCommand {
    let _lock = lock("maven");
    // Maven can run without a JDK, so check for the compiler separately.
    try_run(Command::new("javac").arg("-version"))?;
    let source = source(project);
    let mut dependencies = DefaultHasher::new();
    fs::read(source.join("pom.xml")).expect("the project has a pom.xml").hash(&mut dependencies);
    let directory = install(&format!("java-{project}-{:x}", dependencies.finish()), |directory| {
        let output = format!("-DoutputDirectory={}", directory.join("lib").display());
        let maven = ["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", &output];
        try_run(Command::new("mvn").args(maven).current_dir(&source))
    })?;
    let classes = directory.join(format!("classes-of-{class}"));
    let files =
        fs::read_dir(&source).expect("the project directory exists").map(|file| file.expect("a file").path());
    let files = files.filter(|file| file.extension().is_some_and(|extension| extension == "java"));
    let mut compile = Command::new("javac");
    compile.args(JVM_OPTIONS.map(|argument| format!("-J{argument}")));
    compile.arg("-parameters").arg("-cp").arg(directory.join("lib/*")).arg("-d").arg(&classes).args(files);
    // The dependencies are installed, so a build failure is a bug and not a reason to skip.
    try_run(&mut compile).unwrap_or_else(|error| panic!("{error}"));
    let mut path = OsString::from(classes);
    path.push(":");
    path.push(directory.join("lib/*"));
    let mut java = Command::new("java");
    java.args(JVM_OPTIONS);
    // The clients store their caches in the user's home directory.
    java.args([OsStr::new("-Duser.home=."), OsStr::new("-cp"), &path, OsStr::new(class)]);
    Ok(java)
}

/// Builds the separate workspace in `programs/rust`, and returns the command that runs its program.
pub(crate) fn rust() -> ProgramCommand {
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
pub(crate) fn assert_program_passes(
    name: &str,
    command: ProgramCommand,
    arguments: &[&str],
    directory: &Path,
) {
    let mut program = match command {
        Ok(program) => program,
        Err(reason) => return quorate_skip::report_skipped(name, &reason),
    };
    fs::create_dir(directory).expect("the directory is created");
    let run = program.args(arguments).arg(directory).current_dir(directory).stdin(Stdio::null()).output();
    let output = run.unwrap_or_else(|error| panic!("cannot start {name}: {error}"));
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    assert!(
        output.status.success() && printed.contains("accepted"),
        "{name} exited with {}:\n{printed}",
        output.status
    );
    print_status(&format!("{name} passed"));
}
