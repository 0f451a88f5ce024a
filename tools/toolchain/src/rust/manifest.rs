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
    pub(crate) directory: PathBuf,
    /// The path of the Cargo.toml.
    pub(crate) path: PathBuf,
    /// Whether the plugin asks the host to retry a timer whose handler trapped.
    pub(crate) retry_timers: bool,
    /// Whether the package's own release profile enables overflow checks.
    pub(crate) checks_overflow: bool,
}

/// The table `[package.metadata.quorate]`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Metadata {
    retry_timers: bool,
}

fn parse_metadata(text: &str) -> Result<Metadata, toml::de::Error> {
    let table: Table = text.parse()?;
    let found = table.get("package").and_then(|package| package.get("metadata")?.get("quorate"));
    found.map_or_else(|| Ok(Metadata::default()), |found| found.clone().try_into())
}

fn overflow_checks(text: &str) -> Option<bool> {
    text.parse::<Table>().ok()?.get("profile")?.get("release")?.get("overflow-checks")?.as_bool()
}

pub(crate) fn read(directory: &Path) -> Result<Manifest, BuildError> {
    let resolved = directory.canonicalize().map_err(|source| BuildError::Io {
        operation: "resolve",
        path: directory.to_path_buf(),
        source,
    })?;
    let path = resolved.join("Cargo.toml");
    if !path.is_file() {
        return Err(BuildError::NoManifest { directory: directory.to_path_buf() });
    }
    let text = text::read(&path)?;
    let package = check(&text, &path)?;
    let Metadata { retry_timers } = parse_metadata(&text).map_err(|error| BuildError::CargoManifest {
        path: path.clone(),
        problem: format!("[package.metadata.quorate] is invalid: {error}"),
    })?;
    Ok(Manifest {
        package,
        directory: resolved,
        path,
        retry_timers,
        checks_overflow: overflow_checks(&text) == Some(true),
    })
}

/// Checks that the manifest describes a `cdylib` package, and returns the package's name.
fn check(text: &str, path: &Path) -> Result<String, BuildError> {
    let problem = |problem: String| BuildError::CargoManifest { path: path.to_path_buf(), problem };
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
    let crate_types = if types.is_empty() { "lib".to_owned() } else { types.join(", ") };
    Err(BuildError::NotCdylib { path: path.to_path_buf(), crate_types })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_text(text: &str) -> Result<String, BuildError> {
        check(text, Path::new("/p/Cargo.toml"))
    }

    #[test]
    fn timer_retries_are_opt_in_and_invalid_metadata_is_refused() {
        let parse_line = |line| parse_metadata(&format!("[package.metadata.quorate]\n{line}"));
        assert!(!parse_metadata("[package]").unwrap().retry_timers);
        assert!(parse_line("retry_timers = true").unwrap().retry_timers);
        assert!(
            parse_line("retry-timers = true").unwrap_err().to_string().contains("expected `retry_timers`")
        );
        assert!(parse_line("retry_timers = 1").is_err());
    }

    #[test]
    fn cdylib_package_is_accepted() {
        for lib in
            ["crate-type = [\"cdylib\"]", "crate-type = [\"rlib\", \"cdylib\"]", "crate_type = [\"cdylib\"]"]
        {
            let text = format!("[package]\nname = \"counter\"\n[lib]\n{lib}\n");
            assert_eq!(check_text(&text).unwrap(), "counter");
        }
    }

    #[test]
    fn non_cdylib_error_shows_what_to_add() {
        let error = check_text("[package]\nname = \"counter\"\n").unwrap_err();
        assert!(matches!(error, BuildError::NotCdylib { .. }));
        assert!(error.to_string().ends_with("[lib]\ncrate-type = [\"cdylib\"]"), "{error}");
        let error =
            check_text("[package]\nname = \"counter\"\n[lib]\ncrate-type = [\"rlib\"]\n").unwrap_err();
        assert!(error.to_string().contains("its crate type is rlib"), "{error}");
    }

    #[test]
    fn invalid_manifest_is_refused_with_a_reason() {
        let problem = |text| check_text(text).unwrap_err().to_string();
        assert!(
            problem("[workspace]\nmembers = [\"a\"]\n")
                .contains("specify the directory of one of its packages")
        );
        assert!(problem("[dependencies]\n").contains("no [package]"));
        assert!(problem("[package]\n").contains("no package.name"));
        assert!(problem("[package\nname").contains("line 1"), "the error includes the parser's line number");
    }
}
