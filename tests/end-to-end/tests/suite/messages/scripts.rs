//! Tests of `quorate plugin test` and `quorate plugin check` with a plugin that sends messages.

use quorate_end_to_end::{component, quorate};
use std::fs;

const CASE: &str = "[[case]]
name = 'transfer'
steps = [
    { key = 'ada', entry = ['open ada 9', 'transfer ada west bob 4'] },
    { group = 'west', apply = 'open bob 1' },
    { deliver = true, reply = '5' },
]";

#[test]
fn plugin_test_loads_other_plugins_relative_to_the_script() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let (bank, script) = (path("bank.wasm"), path("tests.toml"));
    fs::copy(component("bank"), &bank).expect("the component is copied");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/plugins/bank");
    std::os::unix::fs::symlink(source, path("source")).expect("the link is created");
    for (west, code, text) in [
        ("component = 'bank.wasm'", 0, "slices moved"),
        ("source = 'source'", 0, "slices moved"),
        ("component = 'tests.toml'", 1, "the plugin of group west"),
        ("source = 'missing'", 1, "the plugin of group west"),
    ] {
        fs::write(&script, format!("[groups]\neast = {{}}\nwest = {{ {west} }}\n{CASE}"))
            .expect("the script is written");
        let output = quorate("", &["plugin", "test", &bank, &script, "--resharding"], "");
        assert_eq!(output.code, code, "{west}: {output:?}");
        assert!(output.stdout.contains(text) || output.stderr.contains(text), "{west}: {output:?}");
    }
}

#[test]
fn plugin_check_runs_commands_that_send() {
    let bank = component("bank").display().to_string();
    let arguments = ["plugin", "check", &bank, "--commands", "-", "--output", "json"];
    let output = quorate("", &arguments, "open ada 9\ntransfer ada west bob 4\n");
    assert_eq!(output.json()["trial"]["replied"], 2, "{output:?}");
}
