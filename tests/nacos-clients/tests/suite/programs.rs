//! Programs with the clients that people have, installed from their registries. Where a language is not on this machine,
//! or its packages cannot be had, that is said and the program is skipped.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Programs in Java live for seconds here: the second compiler and a collector with threads of its own would take more
/// processor time than they give back.
const SHORT_LIVED: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// What a program is started with; why not, where it cannot be.
pub(crate) type Runtime = Result<Command, String>;

pub(crate) fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("programs").join(path)
}

pub(crate) fn say(line: &str) {
    // Not by a macro: the output of those is kept back when a test passes.
    let _ = writeln!(io::stderr(), "{}", line.replace('\n', " "));
}

/// Runs a command that may fail, and says why it did.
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

/// Installs something in a directory of its own, which is kept between runs.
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

/// A program in Python with a package of this version.
pub(crate) fn python(package: &str, program: &str) -> Runtime {
    let _lock = lock("pip");
    let folder = install(&format!("python-{package}"), |folder| {
        try_run(Command::new("python3").args(["-m", "venv"]).arg(folder))?;
        // Of thousands of modules a program compiles the few that it needs by itself.
        let arguments = ["install", "--quiet", "--no-compile", package];
        try_run(Command::new(folder.join("bin/pip")).args(arguments))
    })?;
    let mut python = Command::new(folder.join("bin/python"));
    python.arg(source(program));
    Ok(python)
}

/// The program of a package of the module in `go`.
pub(crate) fn go(package: &str) -> Runtime {
    /// Optimising the client takes longer than all that it does here.
    const BUILD: [&str; 4] = ["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-w", "-o"];
    // Two at a time would each compile all that they share.
    let _lock = lock("go");
    let source = source("go");
    try_run(Command::new("go").args(["mod", "download"]).current_dir(&source))?;
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("go-{package}"));
    let package = format!("./{package}");
    let built = try_run(Command::new("go").args(BUILD).arg(&program).arg(package).current_dir(source));
    // All is there by now, so that it is the program that is wrong.
    built.unwrap_or_else(|error| panic!("{error}"));
    Ok(Command::new(program))
}

/// A class of a project in Java, with what its `pom.xml` names.
pub(crate) fn java(project: &str, class: &str) -> Runtime {
    let _lock = lock("maven");
    // Maven is content without a compiler.
    try_run(Command::new("javac").arg("-version"))?;
    let source = source(project);
    let folder = install(&format!("java-{project}"), |folder| {
        let output = format!("-DoutputDirectory={}", folder.join("lib").display());
        let maven = ["-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", &output];
        try_run(Command::new("mvn").args(maven).current_dir(&source))
    })?;
    let classes = folder.join(format!("classes-of-{class}"));
    let files = fs::read_dir(&source).expect("the project is there").map(|file| file.expect("a file").path());
    let files = files.filter(|file| file.extension().is_some_and(|extension| extension == "java"));
    let mut compile = Command::new("javac");
    compile.args(SHORT_LIVED.map(|argument| format!("-J{argument}")));
    compile.arg("-parameters").arg("-cp").arg(folder.join("lib/*")).arg("-d").arg(&classes).args(files);
    // All is there by now, so that it is the program that is wrong.
    try_run(&mut compile).unwrap_or_else(|error| panic!("{error}"));
    let mut path = OsString::from(classes);
    path.push(":");
    path.push(folder.join("lib/*"));
    let mut java = Command::new("java");
    java.args(SHORT_LIVED);
    // The clients keep what they hear below the user's folder.
    java.args([OsStr::new("-Duser.home=."), OsStr::new("-cp"), &path, OsStr::new(class)]);
    Ok(java)
}

/// The program in `rust`, which is a workspace of its own.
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
    // All is there by now, so that it is the program that is wrong.
    try_run(cargo("build").arg("--examples")).unwrap_or_else(|error| panic!("{error}"));
    Ok(Command::new(target.join("debug/examples/nacos-sdk-list")))
}

/// Runs a program in a new folder, which is its last argument, to its end. It must say `accepted`.
pub(crate) fn accepts(name: &str, runtime: Runtime, arguments: &[&str], folder: &Path) {
    let mut program = match runtime {
        Ok(program) => program,
        Err(why) => return quorate_skip::say_skipped(name, &why),
    };
    fs::create_dir(folder).expect("a folder");
    let run = program.args(arguments).arg(folder).current_dir(folder).stdin(Stdio::null()).output();
    let output = run.unwrap_or_else(|error| panic!("{name} does not start: {error}"));
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    assert!(
        output.status.success() && said.contains("accepted"),
        "{name} ended with {}:\n{said}",
        output.status
    );
    say(&format!("{name} is served"));
}
