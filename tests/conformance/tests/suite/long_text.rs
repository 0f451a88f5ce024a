//! Tests that the JavaScript SDK converts long text without memory for each character.

use crate::components::subject;
use quorate_replica::ports::{GroupLimits, Outcome};
use quorate_script::ScriptReplica;

#[test]
fn js_long_text_fits_into_a_small_memory_limit() {
    let Some(subject) = subject("js", "dictionary") else { return };
    let limits = GroupLimits { memory_bytes_max: 8 << 20, fuel_per_command: 2_000_000_000, ..subject.limits };
    let mut replica = ScriptReplica::new(subject.plugin, subject.digest, limits).unwrap();
    // The plugin decodes the first word, which is not a command.
    let call = replica.apply_entry(vec![format!("{} key", "x".repeat(700_000)).into()]).unwrap().remove(0);
    assert!(matches!(call.outcome, Outcome::Rejection(_)), "{:?}", call.outcome);
}
