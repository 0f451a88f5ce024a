//! Validates a plugin's Cargo.toml before the slow parts of the build start.

use crate::{error::BuildError, text};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The validated manifest of a Rust plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    pub(crate) package: String,
    /// The canonical path of the package's directory.
    pub(crate) folder: PathBuf,
    /// The path of the Cargo.toml.
    pub(crate) path: PathBuf,
    /// Whether the plugin requests retries of trapped timers.
    pub(crate) retry_timers: bool,
}

/// The table `[package.metadata.quorate]`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Metadata {
    retry_timers: bool,
}

fn metadata(text: &str) -> Result<Metadata, toml::de::Error> {
    let table: Table = text.parse()?;
    let found = table.get("package").and_then(|package| package.get("metadata")?.get("quorate"));
    found.map_or_else(|| Ok(Metadata::default()), |found| found.clone().try_into())
}

pub(crate) fn read(folder: &Path) -> Result<Manifest, BuildError> {
    let resolved = folder.canonicalize().map_err(|source| BuildError::Io {
        what: "resolve",
        path: folder.to_path_buf(),
        source,
    })?;
    let path = resolved.join("Cargo.toml");
    if !path.is_file() {
        return Err(BuildError::NoManifest { folder: folder.to_path_buf() });
    }
    let text = text::read(&path)?;
    let package = check(&text, &path)?;
    let Metadata { retry_timers } = metadata(&text).map_err(|error| BuildError::Manifest {
        path: path.clone(),
        problem: format!("[package.metadata.quorate] is invalid: {error}"),
    })?;
    Ok(Manifest { package, folder: resolved, path, retry_timers })
}

/// Checks that the manifest describes a `cdylib` package, and returns the package's name.
fn check(text: &str, path: &Path) -> Result<String, BuildError> {
    let problem = |problem: String| BuildError::Manifest { path: path.to_path_buf(), problem };
    let table: Table = text.parse().map_err(|error: toml::de::Error| problem(error.to_string()))?;
    let package = table.get("package").and_then(Value::as_table).ok_or_else(|| {
        problem(if table.contains_key("workspace") {
            "it is a workspace; specify the directory of one of its packages".into()
        } else {
            "it has no [package]".into()
        })
    })?;
    let name = package
        .get("name")
        .and_then(Value::as_str)
        .ok_or_else(|| problem("it has no package.name".into()))?;
    // Cargo accepts both `crate-type` and `crate_type`.
    let library = table.get("lib").and_then(Value::as_table);
    let types = library.and_then(|library| library.get("crate-type").or_else(|| library.get("crate_type")));
    let types: Vec<&str> =
        types.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).collect();
    if types.contains(&"cdylib") {
        return Ok(name.to_owned());
    }
    let found = if types.is_empty() { "lib".to_owned() } else { types.join(", ") };
    Err(BuildError::NotCdylib { path: path.to_path_buf(), found })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> Result<String, BuildError> {
        check(text, Path::new("/p/Cargo.toml"))
    }

    #[test]
    fn timer_retries_are_opt_in_and_mistakes_are_refused() {
        let with = |line| metadata(&format!("[package.metadata.quorate]\n{line}"));
        assert!(!metadata("[package]").unwrap().retry_timers);
        assert!(with("retry_timers = true").unwrap().retry_timers);
        assert!(with("retry-timers = true").unwrap_err().to_string().contains("expected `retry_timers`"));
        assert!(with("retry_timers = 1").is_err());
    }

    #[test]
    fn a_cdylib_package_may_become_a_plugin() {
        for lib in
            ["crate-type = [\"cdylib\"]", "crate-type = [\"rlib\", \"cdylib\"]", "crate_type = [\"cdylib\"]"]
        {
            let text = format!("[package]\nname = \"counter\"\n[lib]\n{lib}\n");
            assert_eq!(checked(&text).unwrap(), "counter");
        }
    }

    #[test]
    fn a_package_that_builds_no_module_is_told_what_to_add() {
        let error = checked("[package]\nname = \"counter\"\n").unwrap_err();
        assert!(matches!(error, BuildError::NotCdylib { .. }));
        assert!(error.to_string().ends_with("[lib]\ncrate-type = [\"cdylib\"]"), "{error}");
        let error = checked("[package]\nname = \"counter\"\n[lib]\ncrate-type = [\"rlib\"]\n").unwrap_err();
        assert!(error.to_string().contains("its crate type is rlib"), "{error}");
    }

    #[test]
    fn what_is_no_package_is_refused_with_the_reason() {
        let problem = |text| checked(text).unwrap_err().to_string();
        assert!(
            problem("[workspace]\nmembers = [\"a\"]\n")
                .contains("specify the directory of one of its packages")
        );
        assert!(problem("[dependencies]\n").contains("no [package]"));
        assert!(problem("[package]\n").contains("no package.name"));
        assert!(problem("[package\nname").contains("line 1"), "the error includes the parser's line number");
    }
}
