//! Tests that plugins in every language get their random numbers from the host.

use crate::components::{engine, subject};
use bytes::Bytes;
use quorate_guests::Guest;
use quorate_replica::ports::{GroupLimits, Outcome, Plugin};
use quorate_script::ScriptReplica;
use quorate_types::PluginDigest;
use std::sync::Arc;

/// The `apply` body of a reference component, which replies with the first 512 random numbers that the host
/// generates for the command's position in the log.
const REFERENCE_APPLY: &str = "(local.set $i (i32.const 0))
    (loop $l
        (i64.store (i32.add (i32.const 256) (i32.mul (local.get $i) (i32.const 8))) (call $random))
        (local.set $i (i32.add (local.get $i) (i32.const 1)))
        (br_if $l (i32.lt_u (local.get $i) (i32.const 512))))
    (call $ok (i32.const 256) (i32.const 4096))";

/// Applies `command` three times, twice in one entry and once in the next, and returns the replies.
fn replies(plugin: Arc<dyn Plugin>, digest: PluginDigest, command: &'static str) -> Vec<Bytes> {
    let mut replica = ScriptReplica::new(plugin, digest, GroupLimits::default()).unwrap();
    let entries = [vec![command.into(), command.into()], vec![command.into()]];
    let calls = entries.into_iter().flat_map(|entry| replica.apply_entry(entry).unwrap());
    let reply = |call: quorate_replica::ports::Call| match call.outcome {
        Outcome::Reply(reply) => reply,
        other => panic!("{other:?}"),
    };
    calls.map(reply).collect()
}

/// Asserts that all 64 bits of the host's random numbers reach the plugin, whether it calls the host or the
/// language's own entropy source. Some runtimes consume numbers first: Python draws hundreds to seed its own
/// generator.
pub(crate) fn assert_uses_host_randomness(language: &str) {
    let Some(subject) = subject(language, "balance") else { return };
    let reference = engine().compile(&Guest::memory().apply(REFERENCE_APPLY).bytes()).unwrap();
    let digest = reference.checked().digest;
    let host_numbers = replies(reference, digest, "");
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap()).to_string();
    for command in ["draw", "entropy"] {
        let found = replies(subject.plugin.clone(), subject.digest, command);
        for (found, host_numbers) in found.iter().zip(&host_numbers) {
            let found = str::from_utf8(found).unwrap();
            let numbers: Vec<String> = host_numbers.chunks(8).map(number).collect();
            assert!(
                numbers.iter().any(|number| number == found),
                "{command}: {found} is not among the host's random numbers for its position"
            );
            assert!(
                numbers.iter().any(|number| number.len() > 17),
                "some numbers must be too large for a double"
            );
        }
    }
}
