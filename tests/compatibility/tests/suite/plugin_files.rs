//! Checks the keys and values of a plugin's project files: `quorate.toml`, which configures the build, and
//! the script for `quorate plugin test`. The test discovers them from the error for an unknown word, which
//! lists the valid ones.

use crate::data::{Release, archive};
use quorate_compatibility::still_offers;
use quorate_end_to_end::quorate;
use std::{collections::BTreeSet, fs, path::Path};
use tempfile::TempDir;

/// A word that is valid in neither file.
const UNKNOWN: &str = "no-such-word";

/// Returns the valid words that an error message lists.
fn expected(error: &str) -> Vec<&str> {
    let (_, list) = error.split_once("expected ").unwrap_or_else(|| panic!("the error lists no valid words: {error}"));
    list.lines().next().unwrap_or_default().split('`').skip(1).step_by(2).collect()
}

fn ask(place: &str, arguments: &[&Path], file: &Path, text: &str, facts: &mut BTreeSet<String>) {
    fs::write(file, text).expect("the file is written");
    let arguments: Vec<&str> = arguments.iter().map(|path| path.to_str().expect("the path is UTF-8")).collect();
    let output = quorate("", &arguments, "");
    assert!(output.stderr.contains(UNKNOWN), "{text}: {output:?}");
    facts.extend(expected(&output.stderr).into_iter().map(|word| format!("{place} {word}")));
}

#[test]
fn the_files_of_a_plugin_know_the_words_that_they_knew() {
    let folder = TempDir::with_prefix("quorate-compatibility-").expect("a temporary directory");
    let (file, script) = (folder.path().join("quorate.toml"), folder.path().join("tests.toml"));
    let build = [Path::new("plugin"), Path::new("build"), folder.path()];
    // The script is parsed first, so the plugin argument does not have to be a valid plugin.
    let test = [Path::new("plugin"), Path::new("test"), &script, &script];
    let mut facts = BTreeSet::new();
    let plugin = "[plugin]\nname = 'a'\nlanguage = 'python'\nkind = 'store'";
    for (place, text) in [
        ("", format!("{UNKNOWN} = 1")),
        ("[plugin]", format!("{plugin}\n{UNKNOWN} = 1")),
        ("[plugin] language =", plugin.replace("python", UNKNOWN)),
        ("[plugin] kind =", plugin.replace("store", UNKNOWN)),
        ("[plugin] exports =", format!("{plugin}\nexports = ['{UNKNOWN}']")),
    ] {
        ask(&format!("quorate.toml {place}"), &build, &file, &text, &mut facts);
    }
    let case = "[[case]]\nname = 'a'";
    for (place, text) in [
        ("", format!("{UNKNOWN} = 1")),
        ("[[case]]", format!("{case}\n{UNKNOWN} = 1")),
        ("[[case]] steps =", format!("{case}\nsteps = [{{ {UNKNOWN} = 1 }}]")),
        ("[[case]] steps = answers =", format!("{case}\nsteps = [{{ answers = [{{ {UNKNOWN} = 1 }}] }}]")),
    ] {
        ask(&format!("tests.toml {place}"), &test, &script, &text, &mut facts);
    }
    still_offers("plugin-files", &facts);
}

#[test]
fn a_released_script_is_played_with_a_released_plugin() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/released/tests.toml");
    for release in Release::ALL {
        let released = archive::unpack(release);
        let plugin = released.path().join("plugins/faulty.wasm").display().to_string();
        let output = quorate("", &["plugin", "test", &plugin, script], "");
        assert_eq!(output.code, 0, "{release:?}: {output:?}");
    }
}
