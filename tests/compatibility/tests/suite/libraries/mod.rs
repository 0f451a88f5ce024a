//! The public API of the client libraries, of generated clients and of the guest SDKs, as one list for each language.

mod rust;

use quorate_compatibility::assert_still_offered;
use std::{env, process::Command};

/// Runs the program in `QUORATE_SURFACE_LANGUAGE`, which prints one fact per line.
fn assert_listed(language: &str) {
    let variable = format!("QUORATE_SURFACE_{language}").to_uppercase();
    let Ok(line) = env::var(&variable) else {
        let reason = format!("{variable} is not set, because the library could not be installed");
        return quorate_skip::report_skipped(&format!("the API in {language}"), &reason);
    };
    let line: Vec<String> = serde_json::from_str(&line).expect("a JSON array of strings");
    let output = Command::new(&line[0]).args(&line[1..]).output().expect("the program starts");
    assert!(output.status.success(), "{line:?}: {}", String::from_utf8_lossy(&output.stderr));
    let facts = String::from_utf8(output.stdout).expect("UTF-8");
    assert_still_offered(&format!("api-{language}"), &facts.lines().map(str::to_owned).collect());
}

#[test]
fn go_libraries_keep_their_public_api() {
    assert_listed("go");
}

#[test]
fn java_libraries_keep_their_public_api() {
    assert_listed("java");
}

#[test]
fn python_libraries_keep_their_public_api() {
    assert_listed("python");
}

#[test]
fn typescript_libraries_keep_their_public_api() {
    assert_listed("typescript");
}

/// Every SDK and generated client is tested against these vectors, so they define the released encoding of values.
#[test]
fn typed_values_keep_their_encoding() {
    let vectors: serde_json::Value =
        serde_json::from_str(include_str!("../../../../typed/vectors.json")).unwrap();
    let valid = vectors["valid"].as_array().unwrap();
    assert_still_offered("typed-values", &valid.iter().map(ToString::to_string).collect());
}
