//! Checks that the simulator's deliberate ("planted") bugs are never compiled into the server.

use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::Command,
};

fn metadata() -> Value {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask/ is inside the checkout");
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"])
        .current_dir(checkout)
        .output()
        .expect("cargo runs");
    serde_json::from_slice(&output.stdout).expect("cargo prints JSON")
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

#[test]
fn server_does_not_depend_on_packages_with_deliberately_injected_bugs() {
    let metadata = metadata();
    let names: BTreeMap<&str, &str> =
        list(&metadata["packages"]).map(|package| (text(&package["id"]), text(&package["name"]))).collect();
    let dependency_ids: BTreeMap<&str, Vec<&str>> = list(&metadata["resolve"]["nodes"])
        .map(|node| (text(&node["id"]), list(&node["dependencies"]).map(text).collect()))
        .collect();
    let transitive_packages = |root: &str| {
        let mut pending: Vec<&str> =
            names.iter().filter(|(_, name)| **name == root).map(|(id, _)| *id).collect();
        let mut found = BTreeSet::new();
        while let Some(id) = pending.pop() {
            if found.insert(names[id]) {
                pending.extend(&dependency_ids[id]);
            }
        }
        found
    };
    let has_bugs = |root: &str| transitive_packages(root).iter().any(|name| name.ends_with("-planted"));
    assert!(has_bugs("quorate-simulation"), "the simulator must depend on a planted package");
    assert!(!has_bugs("quorate-server"));
}

#[test]
fn node_crate_and_its_variant_with_injected_bugs_have_same_dependencies() {
    let metadata = metadata();
    let dependencies = |name: &str| {
        let package =
            list(&metadata["packages"]).find(|package| package["name"] == name).expect("the package exists");
        let entry =
            list(&package["dependencies"]).map(|entry| (text(&entry["name"]), entry["kind"].to_string()));
        entry.collect::<BTreeSet<_>>()
    };
    assert_eq!(dependencies("quorate-node"), dependencies("quorate-node-planted"));
}
