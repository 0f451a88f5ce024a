//! Tests of several Rust plugins in one Cargo workspace.

use crate::repository;
use quorate_toolchain::{Progress, build_plugin};
use std::{fs, path::Path, time::SystemTime};
use tempfile::TempDir;

/// Only a plugin with overflow checks contains this text.
const OVERFLOW_MESSAGE: &str = "attempt to add with overflow";

/// Writes a workspace of two greeters, `one` and `two`, which take their greeting from the package `words`.
fn workspace(library_settings: &str) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let write_package = |name: &str, settings: &str, source: &str| {
        let directory = root.path().join(name);
        fs::create_dir_all(directory.join("src")).unwrap();
        let manifest = format!("[package]\nname = '{name}'\nedition = '2024'\n{settings}");
        fs::write(directory.join("Cargo.toml"), manifest).unwrap();
        fs::write(directory.join("src/lib.rs"), source).unwrap();
    };
    write_package("words", "", "pub const GREETING: &str = \"Howdy\";");
    let greeter = fs::read_to_string(repository().join("examples/plugins/greeter/src/lib.rs")).unwrap();
    let settings = format!(
        "[lib]\ncrate-type = ['cdylib']\n{library_settings}\n[dependencies]\nwords.path = '../words'\nquorate-guest.path = '{}'",
        repository().join("guest-sdk/rust").display()
    );
    for name in ["one", "two"] {
        let source =
            greeter.replace("Hello,", &format!("{{GREETING}} from {name},")) + "use words::GREETING;";
        write_package(name, &settings, &source);
    }
    let manifest = "[workspace]\nresolver = '3'\nmembers = ['one', 'two']\n[profile.release]\nopt-level = 0";
    fs::write(root.path().join("Cargo.toml"), manifest).unwrap();
    root
}

/// Builds a plugin, checks that it contains `text`, and returns the crates that were compiled.
fn build(workspace: &Path, name: &str, text: &str) -> Vec<String> {
    let (out, mut compiled) = (workspace.join("plugin.wasm"), Vec::new());
    build_plugin(&workspace.join(name), &out, &mut |progress| {
        if let Progress::Compiled(name) = progress {
            compiled.push(name.to_owned());
        }
    })
    .unwrap_or_else(|error| panic!("{error}"));
    assert!(String::from_utf8_lossy(&fs::read(out).unwrap()).contains(text), "{name} lacks {text:?}");
    compiled
}

#[test]
fn plugins_share_compiled_dependencies_and_all_get_their_changes() {
    let root = workspace("");
    build(root.path(), "one", "Howdy");
    assert_eq!(build(root.path(), "two", "Howdy"), ["two"]);
    assert!(build(root.path(), "one", "Howdy").is_empty());
    assert!(
        !String::from_utf8_lossy(&fs::read(root.path().join("plugin.wasm")).unwrap())
            .contains(OVERFLOW_MESSAGE)
    );

    // Cargo alone would miss this change, as after a copy that keeps timestamps.
    let words = root.path().join("words/src/lib.rs");
    fs::write(&words, "pub const GREETING: &str = \"Servus\";").unwrap();
    fs::File::open(words).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(build(root.path(), "one", "Servus"), ["words", "one"]);
    assert_eq!(build(root.path(), "two", "Servus"), ["two"]);
}

#[test]
fn plugins_whose_libraries_have_the_same_name_are_not_confused() {
    let root = workspace("name = 'plugin'");
    for name in ["one", "two", "one"] {
        build(root.path(), name, &format!("from {name}"));
    }
}

#[test]
fn member_keeps_the_overflow_checks_of_its_own_profile() {
    let root = workspace("[profile.release]\noverflow-checks = true");
    build(root.path(), "one", OVERFLOW_MESSAGE);
}
