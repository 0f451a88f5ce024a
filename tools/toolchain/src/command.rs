//! Creates compiler commands whose environment is free of the settings of an enclosing build.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Command;

/// Prefixes of the cargo variables that configure where packages come from. These are the user's own
/// settings, and are preserved.
const PRESERVED_PREFIXES: [&str; 5] =
    ["CARGO_HOME", "CARGO_HTTP_", "CARGO_NET_", "CARGO_REGISTRY", "CARGO_REGISTRIES_"];

/// Creates a command without the environment variables that an outer cargo, or a shell set up for another
/// build, may have set.
///
/// Under `cargo run` or `cargo test`, the environment selects another compiler, target directory, flags and
/// wrappers. Each of them would silently change or break the plugin's build.
pub(crate) fn clean_command(program: &Path) -> Command {
    let mut command = Command::new(program);
    let names: Vec<OsString> = env::vars_os().map(|(name, _)| name).collect();
    let inside_cargo = names.iter().any(|name| name == "CARGO");
    for name in names {
        if is_outer_build_variable(&name, inside_cargo) {
            command.env_remove(name);
        }
    }
    // If a rust-toolchain.toml names a toolchain that is not installed, fail instead of downloading it.
    command.env("RUSTUP_AUTO_INSTALL", "0");
    command.env("CARGO_TERM_COLOR", "never");
    command
}

fn is_outer_build_variable(name: &OsStr, inside_cargo: bool) -> bool {
    let Some(name) = name.to_str() else { return false };
    if PRESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
        return false;
    }
    // Under cargo, these variables come from the outer build. Otherwise the user set them, so they are
    // preserved.
    if matches!(name, "RUSTUP_TOOLCHAIN" | "LD_LIBRARY_PATH" | "DYLD_FALLBACK_LIBRARY_PATH") {
        return inside_cargo;
    }
    name == "CARGO"
        || name.starts_with("CARGO_")
        || name.starts_with("__CARGO")
        || name.starts_with("RUSTC")
        || name.starts_with("RUSTDOC")
        || matches!(
            name,
            "RUSTFLAGS" | "RUST_RECURSION_COUNT" | "RUSTUP_TOOLCHAIN_SOURCE" | "RUST_TARGET_PATH"
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn environment_variables_of_enclosing_cargo_build_are_removed() {
        for name in [
            "CARGO",
            "CARGO_MANIFEST_DIR",
            "CARGO_TARGET_DIR",
            "CARGO_BUILD_TARGET",
            "CARGO_ENCODED_RUSTFLAGS",
            "CARGO_PROFILE_RELEASE_LTO",
            "__CARGO_TEST_CHANNEL_OVERRIDE_DO_NOT_USE_THIS",
            "RUSTC",
            "RUSTC_WRAPPER",
            "RUSTC_WORKSPACE_WRAPPER",
            "RUSTC_BOOTSTRAP",
            "RUSTFLAGS",
            "RUSTDOCFLAGS",
        ] {
            assert!(is_outer_build_variable(OsStr::new(name), false), "{name}");
        }
    }

    #[test]
    fn user_variables_are_preserved() {
        for name in
            ["PATH", "HOME", "CARGO_HOME", "RUSTUP_HOME", "CARGO_NET_OFFLINE", "CARGO_HTTP_PROXY", "TMPDIR"]
        {
            assert!(!is_outer_build_variable(OsStr::new(name), true), "{name}");
        }
        for name in ["RUSTUP_TOOLCHAIN", "LD_LIBRARY_PATH"] {
            assert!(!is_outer_build_variable(OsStr::new(name), false), "{name} set by hand");
            assert!(is_outer_build_variable(OsStr::new(name), true), "{name} set by cargo");
        }
    }

    #[test]
    fn clean_command_does_not_inherit_cargo_variables() {
        // Cargo sets CARGO_MANIFEST_DIR for every test.
        assert!(env::var_os("CARGO_MANIFEST_DIR").is_some(), "this test runs under cargo");
        let output = clean_command(Path::new("env")).output().unwrap();
        let environment = String::from_utf8(output.stdout).unwrap();
        assert!(!environment.lines().any(|line| line.starts_with("CARGO_MANIFEST_DIR=")), "{environment}");
        assert!(environment.lines().any(|line| line == "RUSTUP_AUTO_INSTALL=0"), "{environment}");
    }
}
