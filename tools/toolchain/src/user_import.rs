//! Decides whether a typed JavaScript or Python plugin imports `user`, which opens it to end users.

use crate::plugin_manifest::Language;
use std::{fs, path::Path};

/// Whether the copy of the typed SDK in `directory` checks each method's access. That of release 0.3.0 does not.
///
/// This reads the dispatcher, because copying an older SDK over a newer one leaves the newer one's other files.
pub(crate) fn is_checked_by_sdk(language: Language, directory: &Path) -> bool {
    let (dispatcher, check) = match language {
        Language::JavaScript | Language::TypeScript => ("quorate/typed/runtime.ts", "checkAccess("),
        Language::Python => ("quorate/typed/_machine.py", "check_access("),
        Language::C | Language::Go => return false,
    };
    fs::read_to_string(directory.join(dispatcher)).is_ok_and(|source| source.contains(check))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin_manifest::{self, Import};

    #[test]
    fn user_is_imported_only_on_request_or_with_an_sdk_that_checks_access() {
        let sdks = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk");
        for (language, sdk, dispatcher) in
            [("typescript", "js", "runtime.ts"), ("python", "python", "_machine.py")]
        {
            let directory = tempfile::tempdir().unwrap();
            let copy = directory.path().join("quorate/typed");
            fs::create_dir_all(&copy).unwrap();
            fs::copy(sdks.join(sdk).join("quorate/typed").join(dispatcher), copy.join(dispatcher)).unwrap();
            let imports = |keys: &str| {
                let text = format!("[plugin]\nname = 'p'\nlanguage = '{language}'\n{keys}");
                fs::write(directory.path().join(plugin_manifest::FILE_NAME), text).unwrap();
                let plugin = plugin_manifest::read(directory.path()).unwrap();
                [Import::Caller, Import::User].map(|import| plugin.imports.contains(&import))
            };
            assert_eq!(imports("kind = 'typed'"), [true, true]);
            assert_eq!(imports("kind = 'store'\nimports = ['caller']"), [true, false]);
            assert_eq!(imports("kind = 'store'\nimports = ['user']"), [true, true]);
            fs::write(copy.join(dispatcher), "").unwrap();
            assert_eq!(imports("kind = 'typed'"), [true, false], "an older SDK");
        }
    }
}
