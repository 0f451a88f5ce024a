//! Reads the compiler flags from a plugin's own `.cargo/config.toml`.

use crate::TARGET;
use std::fs;
use std::path::Path;
use toml::{Table, Value};

/// The `[target.'cfg(...)']` conditions that hold for every plugin, with spaces removed.
const WASM_CONDITIONS: [&str; 4] = [
    "cfg(target_arch=\"wasm32\")",
    "cfg(target_family=\"wasm\")",
    "cfg(target_os=\"unknown\")",
    "cfg(all(target_arch=\"wasm32\",target_os=\"unknown\"))",
];

/// Returns the WebAssembly-specific `rustflags` of the plugin's directory and its ancestors, outermost first.
/// If there are none, returns the `[build]` flags of the plugin's directory. The configuration in cargo's
/// home directory is ignored, because it would make the build machine-specific.
pub(super) fn plugin_flags(directory: &Path, cargo_home: Option<&Path>) -> Vec<String> {
    let configurations: Vec<Table> = directory
        .ancestors()
        .map(|directory| directory.join(".cargo"))
        .filter(|directory| Some(directory.as_path()) != cargo_home)
        .filter_map(|directory| read(&directory))
        .collect();
    let wasm_flags: Vec<String> = configurations.iter().rev().flat_map(target_flags).collect();
    if !wasm_flags.is_empty() {
        return wasm_flags;
    }
    read(&directory.join(".cargo"))
        .and_then(|configuration| Some(rustflags(configuration.get("build")?)))
        .unwrap_or_default()
}

/// Reads the cargo configuration in `directory`. An invalid file is ignored, because cargo has already
/// reported it.
fn read(directory: &Path) -> Option<Table> {
    let text = ["config", "config.toml"]
        .into_iter()
        .find_map(|name| fs::read_to_string(directory.join(name)).ok())?;
    text.parse().ok()
}

fn target_flags(configuration: &Table) -> Vec<String> {
    let targets = configuration.get("target").and_then(Value::as_table);
    let matching = targets.into_iter().flatten().filter(|(target, _)| {
        let condition = target.replace(' ', "");
        target.as_str() == TARGET || WASM_CONDITIONS.contains(&condition.as_str())
    });
    matching.flat_map(|(_, settings)| rustflags(settings)).collect()
}

/// Reads `rustflags`, which is either a list or a space-separated string.
fn rustflags(settings: &Value) -> Vec<String> {
    match settings.get("rustflags") {
        Some(Value::String(text)) => text.split_whitespace().map(str::to_owned).collect(),
        Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rustflags_of_the_plugin_are_used_and_those_in_cargo_home_are_ignored() {
        let home = tempfile::tempdir().unwrap();
        let plugin = home.path().join("work/plugin");
        let write = |directory: &str, text: &str| {
            let directory = home.path().join(directory).join(".cargo");
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("config.toml"), text).unwrap();
        };
        let flags = || plugin_flags(&plugin, Some(&home.path().join(".cargo")));
        fs::create_dir_all(&plugin).unwrap();
        assert!(flags().is_empty());
        write("", "[target.wasm32-unknown-unknown]\nrustflags = ['--of-the-machine']");
        write("work", "[build]\nrustflags = ['-Ctarget-cpu=native']");
        assert!(flags().is_empty());
        write("work/plugin", "[build]\nrustflags = '--cfg  one'");
        assert_eq!(flags(), ["--cfg", "one"]);
        write(
            "work",
            "[target.'cfg(target_arch = \"wasm32\")']\nrustflags = ['--cfg', 'getrandom_backend=\"custom\"']",
        );
        assert_eq!(flags(), ["--cfg", "getrandom_backend=\"custom\""]);
        write("work/plugin", "[target.wasm32-unknown-unknown]\nrustflags = ['--cfg=two']");
        assert_eq!(flags(), ["--cfg", "getrandom_backend=\"custom\"", "--cfg=two"]);
    }
}
