//! Checks that `cargo install --git` is unambiguous. Without a package name, it requires that only one
//! package has binaries, and it searches the whole repository, not just the main workspace.

use serde_json::Value;
use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Returns the manifests below a directory, excluding hidden directories and build output.
fn manifests(directory: &Path) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(directory).expect("the directory exists") {
        let path = entry.expect("the directory is readable").path();
        let name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
        if name == "Cargo.toml" {
            found.insert(path);
        } else if path.is_dir() && !name.starts_with('.') && !["target", "node_modules"].contains(&name) {
            found.extend(manifests(&path));
        }
    }
    found
}

/// Returns the packages of the workspace to which a manifest belongs.
fn packages(manifest: &Path) -> Vec<Value> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version", "1", "--manifest-path"])
        .arg(manifest)
        .output()
        .expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    metadata["packages"].as_array().expect("a list").clone()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

#[test]
fn only_server_package_has_binaries() {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask/ is inside the checkout");
    let mut unread = manifests(checkout);
    let mut binaries = BTreeSet::new();
    while let Some(manifest) = unread.pop_first() {
        for package in packages(&manifest) {
            unread.remove(Path::new(text(&package["manifest_path"])));
            for target in package["targets"].as_array().expect("a list") {
                if target["kind"].as_array().is_some_and(|kind| kind.contains(&"bin".into())) {
                    binaries.insert((text(&package["name"]).to_owned(), text(&target["name"]).to_owned()));
                }
            }
        }
    }
    let expected = ["quorate", "quorate-nacos"].map(|name| ("quorate-server".to_owned(), name.to_owned()));
    assert_eq!(binaries, BTreeSet::from(expected), "other programs must be example targets");
}
