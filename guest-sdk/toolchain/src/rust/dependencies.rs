//! Walks the dependency graph that `cargo metadata` reports.

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the IDs of the package with this manifest and of all its transitive dependencies.
pub(super) fn needed<'a>(metadata: &'a Value, manifest: &Path) -> BTreeSet<&'a str> {
    with_dependencies(metadata, package(metadata, manifest).collect())
}

/// Returns the direct dependency of the package with this manifest that is, or transitively depends on, the
/// package `name`.
pub(super) fn direct_dependency(metadata: &Value, manifest: &Path, name: &str) -> Option<String> {
    let names = |id: &str| list(&metadata["packages"]).find(|package| package["id"] == *id)?["name"].as_str();
    let direct = package(metadata, manifest).flat_map(|id| dependencies(metadata, id));
    let mut bringing = direct
        .filter(|id| with_dependencies(metadata, vec![id]).into_iter().any(|id| names(id) == Some(name)));
    bringing.next().and_then(names).map(str::to_owned)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn package<'a>(metadata: &'a Value, manifest: &Path) -> impl Iterator<Item = &'a str> {
    let is_it = move |package: &&Value| package["manifest_path"].as_str().map(Path::new) == Some(manifest);
    list(&metadata["packages"]).filter(is_it).filter_map(|it| it["id"].as_str())
}

fn dependencies<'a>(metadata: &'a Value, id: &str) -> impl Iterator<Item = &'a str> {
    let nodes = list(&metadata["resolve"]["nodes"]).filter(move |node| node["id"] == *id);
    nodes.flat_map(|node| list(&node["dependencies"])).filter_map(Value::as_str)
}

fn with_dependencies<'a>(metadata: &'a Value, mut next: Vec<&'a str>) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    while let Some(id) = next.pop() {
        if found.insert(id) {
            next.extend(dependencies(metadata, id));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_a_package_far_away_came_by_is_named() {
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
        let by = |name| direct_dependency(&metadata, Path::new("/plugin/Cargo.toml"), name);
        assert_eq!(by("wasm-bindgen").as_deref(), Some("chrono"));
        assert_eq!(by("serde").as_deref(), Some("serde"));
        assert_eq!(by("rand"), None);
    }
}
