//! Runs a plugin's test script against its implementation in one language.

use crate::components::{script, subject};

pub(crate) fn assert_passes_script(language: &str, name: &str) {
    let Some(subject) = subject(language, name) else { return };
    if let Err(failures) = quorate_script::run(&subject, &script(name)) {
        let failures: Vec<String> = failures.iter().map(ToString::to_string).collect();
        panic!("{language}-{name} fails its script:\n{}", failures.join("\n"));
    }
}
