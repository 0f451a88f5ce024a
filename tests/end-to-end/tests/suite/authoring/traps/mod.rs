//! Tests of `docs/plugins/debugging.md`: what a trap says in each language, and what a profile shows.

mod sources;

use quorate_end_to_end::{Cluster, Output, Settings, quorate_in, skip_if_unbuildable, wait::until};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
};

const OUT_OF_FUEL: &str =
    "fuel limit of 200000000; raise it with `quorate group set GROUP --limit fuel_per_command=";
const OUT_OF_MEMORY: &str = "--limit memory_bytes_max=";
const RECURSION: &str = "look for endless recursion";
const WAITING: &str = "time does not pass during a call";
const ONE_READ: &str = "table counters: 1 read";

/// A project from `quorate plugin new` with another main file, built as `mishaps.wasm`.
struct Project {
    directory: PathBuf,
    file: &'static str,
    source: &'static str,
}

impl Project {
    fn build(toolchain: &str, options: &str, file: &'static str, source: &'static str) -> Option<Self> {
        if skip_if_unbuildable(toolchain) {
            return None;
        }
        // A fixed path, because Rust dependencies are cached by the plugin's directory.
        let directory =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("traps-{}", file.replace('/', "-")));
        fs::remove_dir_all(&directory).ok();
        fs::create_dir_all(&directory).expect("the directory is created");
        let project = Self { directory, file, source };
        project.run(&format!("plugin new mishaps {options}"), 0);
        project.write(&format!("mishaps/{file}"), source);
        project.run("plugin build mishaps", 0);
        Some(project)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.directory.join(name), text).expect("the file is written");
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32) -> Output {
        let output = quorate_in(&self.directory, "127.0.0.1:1", &line.split(' ').collect::<Vec<_>>(), "");
        assert_eq!(output.code, code, "{line}: {output:?}");
        output
    }

    /// Returns the number of the line that ends with this comment.
    fn line(&self, comment: &str) -> usize {
        let has_comment =
            |line: &str| ["//", "#"].iter().any(|sign| line.ends_with(&format!("{sign} {comment}")));
        self.source.lines().position(has_comment).expect("a line has the comment") + 1
    }

    /// Returns the frame that a trap shows for `function`, at the line that ends with `comment`.
    fn frame(&self, function: &str, comment: &str) -> String {
        format!("at {function} ({}:{})", self.file, self.line(comment))
    }

    /// Checks that each method traps, and that its failure names it and contains the texts.
    #[track_caller]
    fn assert_traps(&self, expected: &[(&str, &[&str])]) {
        let cases: Vec<_> = expected.iter().map(|(method, _)| case(method, "")).collect();
        self.write("traps.toml", &cases.concat());
        let failure = self.run("plugin test mishaps.wasm traps.toml --output json", 1).stderr;
        let failure: Value = failure.parse().expect("JSON");
        let message = failure["error"]["message"].as_str().expect("a message");
        let reports: Vec<_> = message.split("\ncase ").skip(1).collect();
        assert_eq!(reports.len(), expected.len(), "{message}");
        for (report, (method, texts)) in reports.iter().zip(expected) {
            assert_contains(report, &[&format!("\n    in method {method}")]);
            assert_contains(report, texts);
        }
    }

    /// Checks the profile of `ratio`, and returns its summary.
    fn assert_ratio(&self) -> String {
        self.write("ratio.toml", &case("ratio", ""));
        let summary = self.run("plugin test mishaps.wasm ratio.toml --profile fuel.json", 0).stderr;
        let (heavy, light) = (self.profiled_fuel("heavy"), self.profiled_fuel("light"));
        assert!((285..=315).contains(&(100 * heavy / light.max(1))), "{summary}");
        let unprofiled = self.run("plugin test mishaps.wasm ratio.toml --output json", 0).json();
        assert_eq!(self.profiled_fuel("method ratio"), unprofiled["fuel"]);
        assert!(summary.find("heavy").is_some_and(|heavy| Some(heavy) < summary.find("light")), "{summary}");
        summary
    }

    /// Returns the fuel of the stacks in `fuel.json` that have a frame whose name contains `name`.
    fn profiled_fuel(&self, name: &str) -> u64 {
        let file: Value =
            fs::read_to_string(self.directory.join("fuel.json")).expect("a file").parse().expect("JSON");
        let list = |value: &Value| value.as_array().expect("an array").clone();
        let frames = list(&file["shared"]["frames"]);
        let is_named = |frame: &Value| frame["name"].as_str().is_some_and(|found| found.contains(name));
        let named: Vec<_> =
            (0..).zip(&frames).filter(|(_, frame)| is_named(frame)).map(|(index, _)| json!(index)).collect();
        let samples =
            list(&file["profiles"][0]["samples"]).into_iter().zip(list(&file["profiles"][0]["weights"]));
        let samples = samples.filter(|(stack, _)| list(stack).iter().any(|frame| named.contains(frame)));
        samples.map(|(_, weight)| weight.as_u64().expect("a weight")).sum()
    }
}

fn case(method: &str, later_steps: &str) -> String {
    format!(
        "[[case]]\nname = '{method}'\nsteps = [{{ apply = '{{\"method\":\"{method}\"}}' }}, {later_steps}]\n"
    )
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traps_and_profiles_in_rust() {
    let Some(project) = Project::build("rust", "--typed", "src/lib.rs", sources::RUST) else { return };
    project.assert_traps(&[
        ("spin", &[OUT_OF_FUEL, "\n    at mishaps::forever\n", ONE_READ]),
        ("crash", &["all is lost)\n    at mishaps::explode\n"]),
        ("recurse", &[RECURSION, "at mishaps::deeper, "]),
        ("hoard", &[OUT_OF_MEMORY, "\n    at "]),
    ]);
    assert_contains(&project.assert_ratio(), &["WRITES", "counters"]);
    let refused = project.run("plugin test mishaps.wasm ratio.toml --profile missing/fuel.json", 1).stderr;
    assert_contains(&refused, &["FILE_FAILED", "missing/fuel.json"]);

    project.write("spin.toml", "[weights]\nratio = 0\ncrash = 0\nrecurse = 0\nhoard = 0\nlater = 0\n");
    let simulated = project.run("simulate mishaps --seed 1 --config spin.toml --profile fuel.json", 1).stderr;
    assert_contains(&simulated, &["\n    at mishaps::forever\n", "in method spin"]);
    assert!(project.profiled_fuel("mishaps::forever") > 199_000_000);

    node_names_the_method_and_the_limit(&project.directory.join("mishaps.wasm")).await;
}

async fn node_names_the_method_and_the_limit(component: &Path) {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let run = |arguments: &[&str], code| {
        let output = cluster.quorate(arguments);
        assert_eq!(output.code, code, "{arguments:?}: {output:?}");
        output
    };
    run(&["plugin", "upload", "test/mishaps@1", &component.to_string_lossy(), "--timeout", "120s"], 0);
    run(&["group", "create", "test/mishaps", "--plugin", "test/mishaps@1"], 0);
    let submit = |request| -> Value {
        run(&["submit", "test/mishaps", request, "--output", "json"], 5).stdout.parse().expect("JSON")
    };
    let spin = submit(r#"{"args": {}, "method": "spin"}"#);
    let message = spin["message"].as_str().expect("a message");
    assert!(message.starts_with("in method spin: ") && !message.contains('\n'), "{message}");
    assert_contains(message, &[OUT_OF_FUEL]);
    assert_eq!(spin["fuel"], 200_000_000);
    let crash = submit(r#"{"method": "crash"}"#);
    assert!(crash["fuel"].as_u64().is_some_and(|fuel| (1..1_000_000).contains(&fuel)), "{crash}");
    assert_contains(
        &run(&["group", "logs", "test/mishaps", "--traps"], 0).stdout,
        &["in method spin", "in method crash"],
    );
    run(&["submit", "test/mishaps", r#"{"method": "later"}"#], 0);
    until("the scheduled call's trap names its method", async || {
        let traps = run(&["group", "logs", "test/mishaps", "--traps"], 0).stdout;
        if traps.contains("in method expire: ") { Ok(()) } else { Err(traps) }
    })
    .await;
}

#[test]
fn traps_and_profiles_in_c() {
    let Some(project) = Project::build("c", "--lang c", "machine.c", sources::C) else { return };
    project.assert_traps(&[
        ("spin", &[OUT_OF_FUEL, "\n    at forever\n"]),
        ("crash", &[")\n    at explode\n"]),
        ("recurse", &[RECURSION, "at deeper, "]),
        ("hoard", &[OUT_OF_MEMORY]),
    ]);
    project.assert_ratio();
}

#[test]
fn traps_and_profiles_in_go() {
    let Some(project) = Project::build("go", "--lang go --typed", "machine.go", sources::GO) else { return };
    project.assert_traps(&[
        ("spin", &[OUT_OF_FUEL, "\n    at main.forever\n", ONE_READ]),
        ("crash", &["all is lost", ")\n    at main.explode\n"]),
        ("recurse", &[RECURSION, "at main.deeper, "]),
        ("hoard", &[OUT_OF_MEMORY, "at runtime.makeslice"]),
        ("wait", &[WAITING]),
        ("block", &["deadlock"]),
    ]);
    project.assert_ratio();
}

#[test]
fn traps_and_profiles_in_typescript() {
    let Some(project) = Project::build("js", "--lang ts", "machine.ts", sources::TYPESCRIPT) else { return };
    let forever = project.frame("forever", "forever");
    project.assert_traps(&[
        ("spin", &[OUT_OF_FUEL, &forever, &project.frame("<anonymous>", "spin"), ONE_READ]),
        ("crash", &[&project.frame("explode", "explode")]),
        ("chatter", &["log_lines_per_command_max", "Error: offset 0 /", "caused by: RangeError: inner"]),
        ("recurse", &[RECURSION, &project.frame("deeper", "deeper")]),
        ("hoard", &[OUT_OF_MEMORY, &project.frame("<anonymous>", "hoard")]),
        ("wait", &[WAITING, &project.frame("<anonymous>", "wait")]),
    ]);
    project.assert_ratio();
    project.write("later.toml", &case("later", "{ run-ms = 1000 }"));
    assert_contains(
        &project.run("plugin test mishaps.wasm later.toml", 1).stderr,
        &[&forever, "in method expire", "in a local run, set"],
    );
}

#[test]
fn memory_machine_in_javascript_has_a_stack() {
    let Some(project) = Project::build("js", "--lang js --kind memory", "machine.js", sources::JAVASCRIPT)
    else {
        return;
    };
    project.assert_traps(&[("spin", &[&project.frame("apply", "forever")])]);
}

#[test]
fn traps_and_profiles_in_python() {
    let Some(project) = Project::build("python", "--lang python --typed", "machine.py", sources::PYTHON)
    else {
        return;
    };
    let logged = |comment| format!("File \"machine.py\", line {}", project.line(comment));
    project.assert_traps(&[
        (
            "spin",
            &[
                OUT_OF_FUEL,
                &project.frame("forever", "forever"),
                &project.frame("Faults.spin", "spin"),
                ONE_READ,
            ],
        ),
        ("crash", &[&logged("explode")]),
        ("recurse", &["RecursionError", &logged("deeper")]),
        ("hoard", &[OUT_OF_MEMORY, &logged("hoard")]),
        ("wait", &[WAITING, &project.frame("Faults.wait", "wait")]),
        ("block", &["would wait forever", &logged("block")]),
        ("leave", &["must not exit", &logged("leave")]),
    ]);
    project.assert_ratio();
}
