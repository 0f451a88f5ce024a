//! Tests of error messages and dependency resolution in TypeScript builds.

use crate::exports::try_build;
use quorate_toolchain::javascript;

/// Asserts that the build of a typed plugin fails with a message that has all of `words`.
#[track_caller]
fn assert_fails(files: &[(&str, &str)], words: &[&str]) {
    let Some(outcome) = try_build("typescript", javascript::check_toolchain, "", files) else { return };
    let message = outcome.map(|_| ()).unwrap_err().to_string();
    assert!(words.iter().all(|word| message.contains(word)), "{message}");
}

#[test]
fn errors_name_the_line_and_the_remedy() {
    for (source, words) in [
        ("\u{feff}\r\nlet a: = 1;", ["machine.ts:2:7", "Unexpected"]),
        ("import 'node:fs';\nimport 'left-pad';", ["is a Node.js module", "to \"dependencies\""]),
        ("import './quorate/memory.js';", ["quorate/memory.js:", "change `kind`"]),
        ("export const machine = 1;", ["machine.ts has no default export", "`kind`"]),
        ("type A = 1;\nexport default /a{2,1}/;", ["regular expression", "(machine.ts:2)"]),
        ("type A = 1;\nexport default crypto.randomUUID();", ["draw it in a method", "(machine.ts:2)"]),
    ] {
        assert_fails(&[("machine.ts", source)], &words);
    }
    assert_fails(&[("machine.ts", ""), ("package.json", "{")], &["package.json is not valid JSON"]);
}

/// Provokes a missing-export error, whose path shows which copy of the package was bundled. This avoids
/// building a component.
#[test]
fn installed_packages_are_used_unless_they_are_outdated() {
    let own = "\"node_modules/nanoid/index.mjs\"";
    let cached = "/node_modules/nanoid/index.browser.js\"";
    let lock = r#"{"lockfileVersion": 3, "packages": {"node_modules/nanoid": {"version": "5.1.16"}}}"#;
    for (range, lock, expected) in
        [("^5.0.0", None, own), ("5.1.16", None, cached), ("^5.0.0", Some(lock), cached)]
    {
        let manifest = format!("\u{feff}{}", serde_json::json!({"dependencies": {"nanoid": range}}));
        let mut files = vec![
            ("machine.ts", "import { missing } from 'nanoid'; export default missing;"),
            ("package.json", &manifest),
            ("node_modules/nanoid/package.json", r#"{"version": "5.0.0", "main": "index.mjs"}"#),
            ("node_modules/nanoid/index.mjs", "export {};"),
        ];
        files.extend(lock.map(|lock| ("package-lock.json", lock)));
        assert_fails(&files, &["No matching export", expected]);
    }
}
