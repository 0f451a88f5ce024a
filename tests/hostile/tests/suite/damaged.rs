//! Truncates or corrupts a valid plugin at many offsets. Whatever the bytes are, the engine either refuses
//! them or compiles them.

use quorate_guests::Guest;
use quorate_machine::{Engine, EngineConfig};

const SAMPLED_OFFSETS: usize = 200;

fn engine() -> Engine {
    Engine::new(&EngineConfig { instances_max: 8, ..EngineConfig::default() }).expect("the engine starts")
}

#[test]
fn truncated_plugin_is_refused() {
    let engine = engine();
    let valid = Guest::memory().bytes();
    // Stop before the trailing name section, because the plugin is valid without it.
    let name_section = valid
        .windows(14)
        .rposition(|window| window == b"component-name")
        .expect("the guest has a name section");
    for end in (0..name_section - 4).step_by(valid.len() / SAMPLED_OFFSETS) {
        let refusal = engine.compile(&valid[..end]).expect_err("a truncated plugin is invalid").to_string();
        assert!(!refusal.chars().any(char::is_control), "truncated at {end}: {refusal:?}");
    }
}

#[test]
fn corrupted_plugin_is_refused_or_compiles() {
    let engine = engine();
    let valid = Guest::store().lifecycle("").bytes();
    let mut refused = 0;
    for offset in (8..valid.len()).step_by(valid.len() / SAMPLED_OFFSETS) {
        for mask in [0x01, 0x80, 0xff] {
            let mut changed = valid.clone();
            changed[offset] ^= mask;
            if let Err(refusal) = engine.compile(&changed) {
                let message = refusal.to_string();
                assert!(!message.chars().any(char::is_control), "changed at {offset}: {message:?}");
                refused += 1;
            }
        }
    }
    assert!(refused > SAMPLED_OFFSETS, "{refused} were refused");
}
