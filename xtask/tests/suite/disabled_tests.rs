//! Checks that `test = false` and `doctest = false`, which save build time, do not hide any test.

use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn add_sources(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("the library's directory exists") {
        let path = entry.expect("the directory is readable").path();
        if path.is_dir() {
            add_sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

fn read(source: &Path) -> String {
    fs::read_to_string(source).expect("the source file is readable UTF-8")
}

/// Returns the source directories of these libraries.
fn directories(libraries: &[&Value]) -> BTreeSet<PathBuf> {
    let directory = |library: &&Value| {
        let source = Path::new(library["src_path"].as_str().expect("a library has a source"));
        source.parent()?.canonicalize().ok()
    };
    libraries.iter().filter_map(directory).collect()
}

/// Returns the source files of the libraries that disable `setting`, which is `test` or `doctest`.
fn sources_without(setting: &str) -> Vec<PathBuf> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version", "1"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    let targets = list(&metadata["packages"]).flat_map(|package| list(&package["targets"]));
    let libraries = targets.filter(|target| target["kind"][0] == "lib");
    let (enabled, disabled): (Vec<_>, Vec<_>) =
        libraries.partition(|library| library[setting].as_bool().expect("the setting is a boolean"));
    let mut found = Vec::new();
    // A simulator package shares its source with another package, in which the tests do run.
    for directory in directories(&disabled).difference(&directories(&enabled)) {
        add_sources(directory, &mut found);
    }
    assert!(!found.is_empty(), "no library disables {setting}");
    found
}

#[test]
fn libraries_with_tests_disabled_have_no_tests() {
    for source in sources_without("test") {
        let text = read(&source);
        assert!(!["#[test]", "::test]", "::test("].iter().any(|test| text.contains(test)), "{source:?}");
    }
}

/// Returns whether a source file's documentation contains a doctest.
fn has_doctest(text: &str) -> bool {
    let lines = text.lines().map(str::trim_start);
    let documentation =
        lines.filter_map(|line| line.strip_prefix("//!").or_else(|| line.strip_prefix("///")));
    let fences = documentation.map(str::trim).filter(|line| line.starts_with("```"));
    // Every second fence closes a block.
    fences.step_by(2).any(|opening_fence| opening_fence != "```text")
}

#[test]
fn libraries_with_doctests_disabled_have_no_doctests() {
    assert!(has_doctest("/// ```\n/// f();\n/// ```") && !has_doctest("//! ```text\n//! a\n//! ```"));
    for source in sources_without("doctest") {
        assert!(!has_doctest(&read(&source)), "{source:?}");
    }
}
