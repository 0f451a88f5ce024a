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
    parse(&text::read(&path)?, resolved, path)
}

/// Parses the manifest, and checks that it describes a `cdylib` package.
fn parse(text: &str, directory: PathBuf, path: PathBuf) -> Result<Manifest, BuildError> {
    let problem = |problem: String| BuildError::CargoManifest { path: path.clone(), problem };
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
    if !types.contains(&"cdylib") {
        let crate_types = if types.is_empty() { "lib".to_owned() } else { types.join(", ") };
        return Err(BuildError::NotCdylib { path, crate_types });
    }
    let metadata = package.get("metadata").and_then(|metadata| metadata.get("quorate"));
    let Metadata { retry_timers } = metadata
        .map_or_else(|| Ok(Metadata::default()), |metadata| metadata.clone().try_into())
        .map_err(|error| problem(format!("[package.metadata.quorate] is invalid: {error}")))?;
    let overflow_checks =
        table.get("profile").and_then(|profiles| profiles.get("release")?.get("overflow-checks"));
    let checks_overflow = overflow_checks.and_then(Value::as_bool) == Some(true);
    Ok(Manifest { package: name.to_owned(), directory, path, retry_timers, checks_overflow })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_text(text: &str) -> Result<Manifest, BuildError> {
        parse(text, "/p".into(), "/p/Cargo.toml".into())
    }

    #[test]
    fn timer_retries_are_opt_in_and_invalid_metadata_is_refused() {
        let plugin = "package.name = 'counter'\nlib.crate-type = ['cdylib']";
        let parse_line = |line| check_text(&format!("{plugin}\n[package.metadata.quorate]\n{line}"));
        assert!(!check_text(plugin).unwrap().retry_timers);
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
            assert_eq!(check_text(&text).unwrap().package, "counter");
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
