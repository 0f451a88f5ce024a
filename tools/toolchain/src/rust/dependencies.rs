//! Walks the dependency graph that `cargo metadata` reports.

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the IDs of the package with this manifest and of all its transitive dependencies.
pub(super) fn required_packages<'a>(metadata: &'a Value, manifest: &Path) -> BTreeSet<&'a str> {
    with_dependencies(metadata, package_ids(metadata, manifest).collect())
}

/// Returns the direct dependency of the package with this manifest that is, or transitively depends on, the
/// package `name`.
pub(super) fn direct_dependency(metadata: &Value, manifest: &Path, name: &str) -> Option<String> {
    let name_of =
        |id: &str| array_items(&metadata["packages"]).find(|package| package["id"] == *id)?["name"].as_str();
    let direct = package_ids(metadata, manifest).flat_map(|id| dependencies(metadata, id));
    let mut matching = direct
        .filter(|id| with_dependencies(metadata, vec![id]).into_iter().any(|id| name_of(id) == Some(name)));
    matching.next().and_then(name_of).map(str::to_owned)
}

fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn package_ids<'a>(metadata: &'a Value, manifest: &Path) -> impl Iterator<Item = &'a str> {
    let has_manifest =
        move |package: &&Value| package["manifest_path"].as_str().map(Path::new) == Some(manifest);
    array_items(&metadata["packages"]).filter(has_manifest).filter_map(|entry| entry["id"].as_str())
}

fn dependencies<'a>(metadata: &'a Value, id: &str) -> impl Iterator<Item = &'a str> {
    let nodes = array_items(&metadata["resolve"]["nodes"]).filter(move |node| node["id"] == *id);
    nodes.flat_map(|node| array_items(&node["dependencies"])).filter_map(Value::as_str)
}

fn with_dependencies<'a>(metadata: &'a Value, mut pending: Vec<&'a str>) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    while let Some(id) = pending.pop() {
        if found.insert(id) {
            pending.extend(dependencies(metadata, id));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn transitive_dependency_is_traced_to_direct_dependency() {
        let package =
            |id: &str| json!({ "id": id, "name": id, "manifest_path": format!("/{id}/Cargo.toml") });
        let packages = ["plugin", "serde", "chrono", "js-sys", "wasm-bindgen"].map(package);
        let metadata = json!({
            "packages": packages,
            "resolve": { "nodes": [
                { "id": "plugin", "dependencies": ["serde", "chrono"] },
                { "id": "chrono", "dependencies": ["js-sys"] },
                { "id": "js-sys", "dependencies": ["wasm-bindgen"] },
            ] },
        });
        let direct_for = |name| direct_dependency(&metadata, Path::new("/plugin/Cargo.toml"), name);
        assert_eq!(direct_for("wasm-bindgen").as_deref(), Some("chrono"));
        assert_eq!(direct_for("serde").as_deref(), Some("serde"));
        assert_eq!(direct_for("rand"), None);
    }
}
