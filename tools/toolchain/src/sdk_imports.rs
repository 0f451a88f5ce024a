//! Decides which optional interfaces a typed JavaScript or Python plugin imports for its copy of the SDK.

use crate::plugin_manifest::{Import, Language};
use std::{fs, path::Path};

/// An import, a file of the SDK, and the text in that file which shows that the SDK needs the import.
///
/// The text is in the file that uses a feature, because copying an older SDK over a newer one leaves the newer one's
/// other files.
type Sign = (Import, &'static str, &'static str);

/// `user` opens a plugin to end users, so it needs an SDK that checks each method's access. That of 0.3.0 does not.
const JAVASCRIPT: [Sign; 2] = [
    (Import::User, "quorate/typed/runtime.ts", "checkAccess("),
    (Import::StoreText, "quorate/typed/component.ts", "quorate:machine/store-text@"),
];
const PYTHON: [Sign; 1] = [(Import::User, "quorate/typed/_machine.py", "check_access(")];

/// Returns the imports that depend on the version of the typed SDK in `directory`.
pub(crate) fn of_typed_sdk(language: Language, directory: &Path) -> impl Iterator<Item = Import> {
    let signs: &[Sign] = match language {
        Language::JavaScript | Language::TypeScript => &JAVASCRIPT,
        Language::Python => &PYTHON,
        Language::C | Language::Go => &[],
    };
    let is_present = move |(_, file, text): &&Sign| {
        fs::read_to_string(directory.join(file)).is_ok_and(|source| source.contains(text))
    };
    signs.iter().filter(is_present).map(|(import, ..)| *import)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin_manifest;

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

    #[test]
    fn store_text_is_imported_only_for_an_sdk_that_uses_it() {
        let current = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk/js");
        assert!(of_typed_sdk(Language::TypeScript, &current).any(|import| import == Import::StoreText));
        let older = tempfile::tempdir().unwrap();
        fs::create_dir_all(older.path().join("quorate/typed")).unwrap();
        fs::write(older.path().join("quorate/typed/component.ts"), "quorate:machine/store@0.1.0").unwrap();
        assert_eq!(of_typed_sdk(Language::TypeScript, older.path()).count(), 0);
    }
}
