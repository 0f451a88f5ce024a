//! Tests that builds are reproducible, regardless of the source's location.

use crate::{plugin, repository};
use quorate_toolchain::{Progress, build_plugin};
use std::fs;
use std::path::Path;

#[test]
fn copy_in_another_directory_builds_identical_bytes() {
    let greeter = plugin("examples/plugins/greeter");
    let elsewhere = tempfile::tempdir().unwrap();
    // The space in the directory name checks that compiler flags with paths are passed intact.
    let directory = elsewhere.path().join("my plugin");
    copy_plugin(&repository().join("examples/plugins/greeter"), &directory);
    let out = elsewhere.path().join("greeter.wasm");
    let mut steps = Vec::new();
    let built = build_plugin(&directory, &out, &mut |step| {
        steps.push(match step {
            Progress::Compiled(name) => format!("compiled {name}"),
            other => {
                format!("{other:?}").chars().take_while(|character| character.is_alphanumeric()).collect()
            }
        });
    })
    .unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(built.digest, greeter.built.digest);
    assert_eq!(fs::read(&out).unwrap(), greeter.bytes);
    assert_eq!(steps.last().unwrap(), "Built");
    assert!(steps.contains(&"compiled greeter".to_owned()), "{steps:?}");
}

/// Copies a plugin as its README describes: copies the sources, and makes the path of the SDK absolute.
pub(crate) fn copy_plugin(from: &Path, to: &Path) {
    fs::create_dir_all(to.join("src")).unwrap();
    let manifest = fs::read_to_string(from.join("Cargo.toml")).unwrap();
    let sdk = repository().join("guest-sdk/rust").canonicalize().unwrap();
    let patched = manifest.replace("../../../guest-sdk/rust", sdk.to_str().unwrap());
    assert_ne!(patched, manifest);
    fs::write(to.join("Cargo.toml"), patched).unwrap();
    fs::copy(from.join("src/lib.rs"), to.join("src/lib.rs")).unwrap();
}
