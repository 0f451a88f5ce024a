//! Reads the compiler flags from a plugin's own `.cargo/config.toml`.

use crate::TARGET;
use std::fs;
use std::path::Path;
use toml::{Table, Value};

/// The `[target.'cfg(...)']` conditions that hold for every plugin, with spaces removed.
const CONDITIONS: [&str; 4] = [
    "cfg(target_arch=\"wasm32\")",
    "cfg(target_family=\"wasm\")",
    "cfg(target_os=\"unknown\")",
    "cfg(all(target_arch=\"wasm32\",target_os=\"unknown\"))",
];

/// Returns the WebAssembly-specific `rustflags` of the plugin's directory and its ancestors, outermost first.
/// If there are none, returns the `[build]` flags of the plugin's directory. The configuration in cargo's
/// home directory is ignored, because it would make the build machine-specific.
pub(super) fn own_flags(folder: &Path, cargo_home: Option<&Path>) -> Vec<String> {
    let configurations: Vec<Table> = folder
        .ancestors()
        .map(|folder| folder.join(".cargo"))
        .filter(|folder| Some(folder.as_path()) != cargo_home)
        .filter_map(|folder| read(&folder))
        .collect();
    let of_target: Vec<String> = configurations.iter().rev().flat_map(of_target).collect();
    if !of_target.is_empty() {
        return of_target;
    }
    read(&folder.join(".cargo"))
        .and_then(|configuration| Some(flags(configuration.get("build")?)))
        .unwrap_or_default()
}

/// Reads the cargo configuration in `directory`. An invalid file is ignored, because cargo has already
/// reported it.
fn read(folder: &Path) -> Option<Table> {
    let text =
        ["config", "config.toml"].into_iter().find_map(|name| fs::read_to_string(folder.join(name)).ok())?;
    text.parse().ok()
}

fn of_target(configuration: &Table) -> Vec<String> {
    let targets = configuration.get("target").and_then(Value::as_table);
    let meant = targets.into_iter().flatten().filter(|(target, _)| {
        let condition = target.replace(' ', "");
        target.as_str() == TARGET || CONDITIONS.contains(&condition.as_str())
    });
    meant.flat_map(|(_, settings)| flags(settings)).collect()
}

/// Reads `rustflags`, which is either a list or a space-separated string.
fn flags(settings: &Value) -> Vec<String> {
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
    fn the_plugins_flags_are_taken_and_the_machines_are_not() {
        let home = tempfile::tempdir().unwrap();
        let plugin = home.path().join("work/plugin");
        let write = |folder: &str, text: &str| {
            let folder = home.path().join(folder).join(".cargo");
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("config.toml"), text).unwrap();
        };
        let flags = || own_flags(&plugin, Some(&home.path().join(".cargo")));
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
