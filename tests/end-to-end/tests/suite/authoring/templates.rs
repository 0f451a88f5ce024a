//! Tests that the project templates of `quorate plugin new` build and pass their test scripts.

use quorate_end_to_end::{quorate_in, skip_if_unbuildable};
use std::{fs, path::Path};

fn build_and_test_templates(language: &str) {
    if skip_if_unbuildable(language) {
        return;
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let run = |line: &str| {
        let arguments: Vec<&str> = line.split(' ').collect();
        let output = quorate_in(directory.path(), "127.0.0.1:1", &arguments, "");
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    };
    for (name, kind) in [("words", "store"), ("sum", "memory")] {
        run(&format!("plugin new {name} --lang {language} --kind {kind}"));
        let built = run(&format!("plugin build {name} --output json")).json();
        assert_eq!(built["package"], name, "{built}");
        let tested = run(&format!("plugin test {name}.wasm {name}/tests.toml --output json")).json();
        assert_eq!(tested["cases"], 3, "{tested}");
        let rebuilt = run(&format!("plugin build {name} --output json")).json();
        assert_eq!(rebuilt["digest"], built["digest"], "the build is reproducible");
    }
    // Check that a script with a wrong expectation fails.
    let script = directory.path().join("wrong.toml");
    fs::write(&script, "[[case]]\nname = \"wrong\"\nsteps = [{ apply = \"tea\", reply = \"7\" }]\n")
        .expect("the script is written");
    let failed =
        quorate_in(directory.path(), "127.0.0.1:1", &["plugin", "test", "words.wasm", "wrong.toml"], "");
    assert_eq!(failed.code, 1, "{failed:?}");
    assert!(failed.stderr.contains("PLUGIN_TEST_FAILED"), "{failed:?}");
    assert!(failed.stderr.contains("expected the reply \"7\", found the reply \"1\""), "{failed:?}");
}

fn build_and_test_typed_template(toolchain: &str, option: &str) {
    if skip_if_unbuildable(toolchain) {
        return;
    }
    // A fixed path, because Rust dependencies are cached by the plugin's directory.
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("typed-template-{toolchain}"));
    fs::remove_dir_all(&directory).ok();
    fs::create_dir_all(&directory).expect("the directory is created");
    let run = |arguments: &[&str]| {
        let output = quorate_in(&directory, "127.0.0.1:1", arguments, "");
        assert_eq!(output.code, 0, "{option}, {arguments:?}: {output:?}");
        output.stdout
    };
    run(&["plugin", "new", "counters", "--typed", option]);
    run(&["plugin", "build", "counters"]);
    run(&["plugin", "test", "counters.wasm", "counters/tests.toml"]);
    let report = run(&["simulate", "counters", "--seeds=2"]);
    assert!(
        report.contains("passed 2 seeds") && !report.contains("never succeeded: counters.add"),
        "{option}: {report}"
    );
    let client = run(&["client", "generate", "--lang", "ts", "counters.wasm"]);
    for part in ["amount: number;", "Promise<number>", "value: number;", "next?: string", "NEGATIVE"] {
        assert!(client.contains(part), "{option}: {part} is not in {client}");
    }
}

#[test]
fn typed_template_in_rust_passes_its_script_and_generates_a_client() {
    build_and_test_typed_template("rust", "--lang=rust");
}

#[test]
fn typed_template_in_typescript_passes_its_script_and_generates_a_client() {
    build_and_test_typed_template("js", "--lang=ts");
}

#[test]
fn typed_template_in_python_passes_its_script_and_generates_a_client() {
    build_and_test_typed_template("python", "--lang=python");
}

#[test]
fn typed_template_in_go_passes_its_script_and_generates_a_client() {
    build_and_test_typed_template("go", "--lang=go");
}

#[test]
fn templates_in_c_build_and_pass_their_tests() {
    build_and_test_templates("c");
}

#[test]
fn templates_in_javascript_build_and_pass_their_tests() {
    build_and_test_templates("js");
}

#[test]
fn templates_in_python_build_and_pass_their_tests() {
    build_and_test_templates("python");
}

#[test]
fn templates_in_go_build_and_pass_their_tests() {
    build_and_test_templates("go");
}

#[test]
fn python_import_inside_function_traps_with_suggested_fix() {
    if skip_if_unbuildable("python") {
        return;
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let run = |arguments: &[&str]| {
        let output = quorate_in(directory.path(), "127.0.0.1:1", arguments, "");
        assert_eq!(output.code, 0, "{arguments:?}: {output:?}");
    };
    run(&["plugin", "new", "late", "--lang", "python"]);
    let machine = directory.path().join("late/machine.py");
    let source = fs::read_to_string(&machine).expect("the template created the file");
    let first_line = "        key = word(command)\n";
    assert!(source.contains(first_line), "{source}");
    let late_import = format!("        if command == b\"tea\":\n            import colorsys\n{first_line}");
    fs::write(&machine, source.replacen(first_line, &late_import, 1)).expect("the source is written");
    run(&["plugin", "build", "late"]);
    let script = "[[case]]\nname = \"late\"\nsteps = [{ apply = \"tea\", trapped = \"import it at the top of machine.py\" }]\n";
    fs::write(directory.path().join("late.toml"), script).expect("the script is written");
    run(&["plugin", "test", "late.wasm", "late.toml"]);
}
