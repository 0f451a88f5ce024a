//! Runs healthy groups on the same engine as a hostile plugin, to check that they are unaffected.

use crate::group::Group;
use bytes::Bytes;
use quorate_guests::Guest;
use quorate_machine::{CompiledPlugin, Engine};
use quorate_replica::ports::{GroupLimits, Outcome};
use std::sync::{Arc, OnceLock};

/// The number of entries that each neighbor applies while the hostile plugin runs.
const ENTRIES: u8 = 12;
/// The number of commands in each entry.
const COMMANDS_PER_ENTRY: u8 = 3;

/// Returns a store machine that stores each command with itself as the key.
fn echo_store() -> Guest {
    Guest::store()
        .apply(
            "(call $put (local.get $ptr) (local.get $len) (local.get $ptr) (local.get $len))
            (call $ok (local.get $ptr) (local.get $len))",
        )
        .query(
            "(call $get (local.get $ptr) (local.get $len) (i32.const 64))
            (call $ok (i32.load (i32.const 68)) (i32.load (i32.const 72)))",
        )
}

/// Returns a memory machine that counts its commands.
fn counter() -> Guest {
    let add = "(i64.store (i32.const 64) (i64.add (i64.load (i32.const 64)) (i64.const 1)))
        (call $ok (i32.const 64) (i32.const 8))";
    Guest::memory()
        .apply(add)
        .query("(call $ok (i32.const 64) (i32.const 8))")
        .save("(call $write (i32.const 64) (i32.const 8)) (call $answer (i32.const 0) (i32.const 0) (i32.const 0))")
        .load(
            "(call $read (i32.const 8) (i32.const 80))
            (i64.store (i32.const 64) (i64.load (i32.load (i32.const 80))))
            (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
        )
}

fn compiled_plugins(engine: &Engine) -> &'static [Arc<CompiledPlugin>; 2] {
    static PLUGINS: OnceLock<[Arc<CompiledPlugin>; 2]> = OnceLock::new();
    PLUGINS.get_or_init(|| {
        [echo_store(), counter()]
            .map(|guest| engine.compile(&guest.bytes()).expect("a healthy plugin compiles"))
    })
}

fn reply(outcome: &Outcome) -> Result<&Bytes, String> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        other => Err(format!("the neighbor returned {other:?}")),
    }
}

/// Runs two healthy plugins, and checks every reply and the final state.
pub(crate) fn run(engine: &Engine) -> Result<(), String> {
    let limits = GroupLimits::default();
    let [store, counter] = compiled_plugins(engine);
    let mut store = Group::open(101, store.clone(), store.digest(), &limits)?;
    let mut counter = Group::open(102, counter.clone(), counter.digest(), &limits)?;
    let mut sent = Vec::new();
    for round in 0..ENTRIES {
        let commands: Vec<Bytes> =
            (0..COMMANDS_PER_ENTRY).map(|ordinal| Bytes::from(vec![round, ordinal])).collect();
        sent.extend(commands.clone());
        for (call, command) in store.apply_commands(commands.clone())?.commands.iter().zip(&commands) {
            check_reply(reply(&call.outcome)?, command)?;
        }
        check_reply(reply(&store.query(&commands[0])?.outcome)?, &commands[0])?;
        counter.apply_commands(commands)?;
        let count = u64::try_from(sent.len()).map_err(|error| error.to_string())?;
        check_reply(reply(&counter.query(&Bytes::new())?.outcome)?, &count.to_le_bytes())?;
        if round == ENTRIES / 2 {
            counter.checkpoint()?;
            counter.restart()?;
        }
    }
    let stored_keys: Vec<Bytes> = store.pairs().into_keys().collect();
    if stored_keys == sent {
        Ok(())
    } else {
        Err(format!("the neighbor's store has the keys {stored_keys:?}"))
    }
}

fn check_reply(found: &[u8], expected: &[u8]) -> Result<(), String> {
    if found == expected {
        Ok(())
    } else {
        Err(format!("the neighbor replied {found:?} instead of {expected:?}"))
    }
}
