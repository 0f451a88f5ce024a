//! Runs the upload-time determinism check on the example plugins.

use crate::components::{commands, script, subject};
use quorate_replica::determinism::check_determinism;

const COMMAND_BYTES_MAX: usize = 4 << 10;

/// Asserts that a plugin passes the determinism check that every upload goes through, using the commands of
/// its script.
pub(crate) fn assert_deterministic(language: &str, name: &str) {
    let Some(subject) = subject(language, name) else { return };
    let mut commands = commands(&script(name));
    // Large commands would take minutes in an interpreted plugin.
    commands.retain(|command| command.len() <= COMMAND_BYTES_MAX);
    let report = check_determinism(subject.plugin, subject.digest, &commands)
        .unwrap_or_else(|failure| panic!("{language}-{name}: {failure}"));
    assert_eq!(report.commands, commands.len(), "the check ran out of fuel before the last command");
    assert!(report.replied > 20 && report.rejected > 5, "{report:?}");
}
