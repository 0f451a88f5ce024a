//! Tests that the project templates of `quorate plugin new` build and pass their test scripts.

use quorate_end_to_end::{quorate_in, skipped};
use std::{fs, path::Path};

fn each_kind_does_what_its_script_says(language: &str) {
    if skipped(language) {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary directory");
    let run = |line: &str| {
        let arguments: Vec<&str> = line.split(' ').collect();
        let output = quorate_in(folder.path(), "127.0.0.1:1", &arguments, "");
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    };
    for (name, kind) in [("words", "store"), ("sum", "memory")] {
        run(&format!("plugin new {name} --lang {language} --kind {kind}"));
        let built = run(&format!("plugin build {name} --output json")).json();
        assert_eq!(built["package"], name, "{built}");
        let tested = run(&format!("plugin test {name}.wasm {name}/tests.toml --output json")).json();
        assert_eq!(tested["cases"], 3, "{tested}");
        let again = run(&format!("plugin build {name} --output json")).json();
        assert_eq!(again["digest"], built["digest"], "the build is reproducible");
    }
    // Check that a script with a wrong expectation fails.
    let script = folder.path().join("wrong.toml");
    fs::write(&script, "[[case]]\nname = \"wrong\"\nsteps = [{ apply = \"tea\", reply = \"7\" }]\n")
        .expect("the script is written");
    let failed =
        quorate_in(folder.path(), "127.0.0.1:1", &["plugin", "test", "words.wasm", "wrong.toml"], "");
    assert_eq!(failed.code, 1, "{failed:?}");
    assert!(failed.stderr.contains("PLUGIN_TEST_FAILED"), "{failed:?}");
    assert!(failed.stderr.contains("expected the reply \"7\", found the reply \"1\""), "{failed:?}");
}

#[test]
fn typed_templates_pass_their_script_and_yield_a_client() {
    for (toolchain, option) in
        [("rust", "--lang=rust"), ("js", "--lang=ts"), ("python", "--lang=python"), ("go", "--lang=go")]
    {
        if skipped(toolchain) {
            continue;
        }
        // A fixed path, because Rust dependencies are cached by the plugin's directory.
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("typed-template");
        fs::remove_dir_all(&folder).ok();
        fs::create_dir_all(&folder).expect("the directory is created");
        let run = |arguments: &[&str]| {
            let output = quorate_in(&folder, "127.0.0.1:1", arguments, "");
            assert_eq!(output.code, 0, "{option}, {arguments:?}: {output:?}");
            output.stdout
        };
        run(&["plugin", "new", "counters", "--typed", option]);
        run(&["plugin", "build", "counters"]);
        run(&["plugin", "test", "counters.wasm", "counters/tests.toml"]);
        let client = run(&["client", "generate", "--lang", "ts", "counters.wasm"]);
        for part in ["amount: number;", "Promise<number>", "value: number;", "next?: string", "NEGATIVE"] {
            assert!(client.contains(part), "{option}: {part} is not in {client}");
        }
    }
}

#[test]
fn templates_in_c() {
    each_kind_does_what_its_script_says("c");
}

#[test]
fn templates_in_javascript() {
    each_kind_does_what_its_script_says("js");
}

#[test]
fn templates_in_python() {
    each_kind_does_what_its_script_says("python");
}

#[test]
fn templates_in_go() {
    each_kind_does_what_its_script_says("go");
}

#[test]
fn a_module_that_a_plugin_in_python_imports_too_late_is_named_with_the_cure() {
    if skipped("python") {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary directory");
    let run = |arguments: &[&str]| {
        let output = quorate_in(folder.path(), "127.0.0.1:1", arguments, "");
        assert_eq!(output.code, 0, "{arguments:?}: {output:?}");
    };
    run(&["plugin", "new", "late", "--lang", "python"]);
    let machine = folder.path().join("late/machine.py");
    let source = fs::read_to_string(&machine).expect("the template created the file");
    let first = "        asked = word(command)\n";
    assert!(source.contains(first), "{source}");
    let late = format!("        if command == b\"tea\":\n            import colorsys\n{first}");
    fs::write(&machine, source.replacen(first, &late, 1)).expect("the source is written");
    run(&["plugin", "build", "late"]);
    let script = "[[case]]\nname = \"late\"\nsteps = [{ apply = \"tea\", trapped = \"import it at the top of machine.py\" }]\n";
    fs::write(folder.path().join("late.toml"), script).expect("the script is written");
    run(&["plugin", "test", "late.wasm", "late.toml"]);
}
