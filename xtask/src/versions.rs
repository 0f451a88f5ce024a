//! Identifies the installed tools, so that an update invalidates what was built or tested with them.

use crate::go;
use std::{collections::BTreeMap, env, ffi::OsStr, path::PathBuf, process::Command, sync::Mutex};

/// Returns the versions of the compilers and runtimes of a language.
///
/// # Panics
/// If neither plugins nor a client library are written in the language.
pub(crate) fn of(language: &str) -> String {
    static KNOWN: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let packages = |names: &[&str]| printed("dpkg-query", &[&["--show"], names].concat());
    let find = || match language {
        "c" => {
            let sdk = PathBuf::from(env::var_os("WASI_SDK_PATH").unwrap_or_default());
            printed(sdk.join("bin/clang"), &["--version"])
                + &printed("clang", &["--version"])
                + &packages(&["clang-[0-9]*"])
                + &packages(&quorate_toolchain::c::DEBIAN_PACKAGES)
        }
        "go" => {
            printed("go", &["version"])
                + &printed(go::bin_directory().unwrap_or_default().join("go"), &["version"])
        }
        "java" => {
            printed("java", &["--version"]) + &printed("mvn", &["--batch-mode", "--quiet", "--version"])
        }
        "js" | "typescript" => printed("node", &["--version"]) + &printed("npm", &["--version"]),
        "python" => printed("python3", &["-VV"]),
        "rust" => printed("rustc", &["-vV"]) + &packages(&quorate_toolchain::rust::DEBIAN_PACKAGES),
        _ => panic!("the tools of {language} are unknown"),
    };
    KNOWN.lock().expect("the lock is not poisoned").entry(language.to_owned()).or_insert_with(find).clone()
}

/// Returns the standard output of a program, which is empty if the program is missing.
pub(crate) fn printed(program: impl AsRef<OsStr>, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output();
    output.map_or_default(|output| String::from_utf8_lossy(&output.stdout).into_owned())
}
