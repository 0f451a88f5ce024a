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
fn the_server_is_built_of_no_package_with_planted_bugs() {
    let metadata = metadata();
    let names: BTreeMap<&str, &str> =
        list(&metadata["packages"]).map(|package| (text(&package["id"]), text(&package["name"]))).collect();
    let needs: BTreeMap<&str, Vec<&str>> = list(&metadata["resolve"]["nodes"])
        .map(|node| (text(&node["id"]), list(&node["dependencies"]).map(text).collect()))
        .collect();
    let packages_of = |root: &str| {
        let mut waiting: Vec<&str> =
            names.iter().filter(|(_, name)| **name == root).map(|(id, _)| *id).collect();
        let mut found = BTreeSet::new();
        while let Some(id) = waiting.pop() {
            if found.insert(names[id]) {
                waiting.extend(&needs[id]);
            }
        }
        found
    };
    let has_bugs = |root: &str| packages_of(root).iter().any(|name| name.ends_with("-planted"));
    assert!(has_bugs("quorate-simulation"), "the simulator must depend on a planted package");
    assert!(!has_bugs("quorate-server"));
}

#[test]
fn both_packages_of_one_source_have_the_same_dependencies() {
    let metadata = metadata();
    let dependencies = |name: &str| {
        let package =
            list(&metadata["packages"]).find(|package| package["name"] == name).expect("the package exists");
        let named =
            list(&package["dependencies"]).map(|named| (text(&named["name"]), named["kind"].to_string()));
        named.collect::<BTreeSet<_>>()
    };
    assert_eq!(dependencies("quorate-node"), dependencies("quorate-node-planted"));
}
