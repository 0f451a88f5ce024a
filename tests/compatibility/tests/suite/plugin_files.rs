//! Checks the keys and values of a plugin's project files: `quorate.toml`, which configures the build, the
//! script for `quorate plugin test`, and the files of applications, simulations and gateways. The test discovers
//! them from the error for an unknown word, which lists the valid ones.

use crate::data::{Release, archive};
use quorate_compatibility::assert_still_offered;
use quorate_end_to_end::quorate;
use std::{collections::BTreeSet, fs, path::Path};
use tempfile::TempDir;

/// A word that is valid in none of the files.
const UNKNOWN_WORD: &str = "no-such-word";

/// Files, each with a command that reads it first, and the headers that lead to each of its tables.
const TABLES: &[(&str, &str, &[&str])] = &[
    (
        "quorate-app.toml",
        "deploy FILE --dry-run",
        &["", "[plugins.a]", "[groups.a]", "[groups.a.keep_events]"],
    ),
    (
        "gateway.toml",
        "gateway --config FILE",
        &["", "[[webhook]]", "[[webhook]] [[webhook.secrets]]", "[[endpoint]]"],
    ),
    ("simulation.toml", "simulate --config FILE", &["", "[faults]"]),
    (
        "tests.toml",
        "plugin test FILE FILE",
        &["[endpoints.a]", "[[invariant]]", "[[case]] [[case.steps]] [case.steps.message]"],
    ),
];

/// Returns the valid words that an error message lists.
fn valid_words(error: &str) -> Vec<&str> {
    let (_, list) =
        error.split_once("expected ").unwrap_or_else(|| panic!("the error lists no valid words: {error}"));
    list.lines().next().unwrap_or_default().split('`').skip(1).step_by(2).collect()
}

fn add_valid_words(
    location: &str,
    arguments: &[&Path],
    file: &Path,
    text: &str,
    facts: &mut BTreeSet<String>,
) {
    fs::write(file, text).expect("the file is written");
    let arguments: Vec<&str> =
        arguments.iter().map(|path| path.to_str().expect("the path is UTF-8")).collect();
    let output = quorate("", &arguments, "");
    assert!(output.stderr.contains(UNKNOWN_WORD), "{text}: {output:?}");
    facts.extend(valid_words(&output.stderr).into_iter().map(|word| format!("{location} {word}")));
}

#[test]
fn plugin_files_accept_all_released_keys_and_values() {
    let directory = TempDir::with_prefix("quorate-compatibility-").expect("a temporary directory");
    let (file, script) = (directory.path().join("quorate.toml"), directory.path().join("tests.toml"));
    let build = [Path::new("plugin"), Path::new("build"), directory.path()];
    // The script is parsed first, so the plugin argument does not have to be a valid plugin.
    let test = [Path::new("plugin"), Path::new("test"), &script, &script];
    let mut facts = BTreeSet::new();
    let plugin = "[plugin]\nname = 'a'\nlanguage = 'python'\nkind = 'store'";
    for (location, text) in [
        ("", format!("{UNKNOWN_WORD} = 1")),
        ("[plugin]", format!("{plugin}\n{UNKNOWN_WORD} = 1")),
        ("[plugin] language =", plugin.replace("python", UNKNOWN_WORD)),
        ("[plugin] kind =", plugin.replace("store", UNKNOWN_WORD)),
        ("[plugin] imports =", format!("{plugin}\nimports = ['{UNKNOWN_WORD}']")),
        ("[plugin] exports =", format!("{plugin}\nexports = ['{UNKNOWN_WORD}']")),
    ] {
        add_valid_words(&format!("quorate.toml {location}"), &build, &file, &text, &mut facts);
    }
    let case = "[[case]]\nname = 'a'";
    for (location, text) in [
        ("", format!("{UNKNOWN_WORD} = 1")),
        ("[[case]]", format!("{case}\n{UNKNOWN_WORD} = 1")),
        ("[[case]] steps =", format!("{case}\nsteps = [{{ {UNKNOWN_WORD} = 1 }}]")),
        (
            "[[case]] steps = answers =",
            format!("{case}\nsteps = [{{ answers = [{{ {UNKNOWN_WORD} = 1 }}] }}]"),
        ),
    ] {
        add_valid_words(&format!("tests.toml {location}"), &test, &script, &text, &mut facts);
    }
    for (name, command, tables) in TABLES {
        let file = directory.path().join(name);
        let arguments: Vec<&Path> =
            command.split(' ').map(|word| if word == "FILE" { &file } else { Path::new(word) }).collect();
        for table in *tables {
            let text = format!("{}\n{UNKNOWN_WORD} = 1", table.replace(' ', "\n"));
            add_valid_words(&format!("{name} {table}"), &arguments, &file, &text, &mut facts);
        }
    }
    assert_still_offered("plugin-files", &facts);
}

#[test]
fn released_plugin_test_script_still_passes_with_released_plugins() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/released/tests.toml");
    for release in Release::ALL {
        let released = archive::unpack(release);
        let plugin = released.path().join("plugins/faulty.wasm").display().to_string();
        let output = quorate("", &["plugin", "test", &plugin, script], "");
        assert_eq!(output.code, 0, "{release:?}: {output:?}");
    }
}
