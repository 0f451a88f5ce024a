//! Uses every feature that stores something, and checks the results later, under another release.
//!
//! Add each released feature here. Whatever the new release writes for it before finalization, the previous one must read.

use super::Upgrade;
use std::path::Path;

/// Commands that use each feature. `T` stands for the tenant, and quotes group words into one argument.
const WRITES: &[&str] = &[
    "tenant create T",
    "tenant quota T --groups 20",
    "token create writer --tenant T --role write --out T.token",
    "plugin upload T/kv@1 kv.wasm",
    "plugin upload T/kv@2 kv.wasm",
    "plugin upload T/probe@1 probe.wasm",
    "group create T/users --plugin T/kv@1 --ordered --split-at m",
    "group keep-events T/users --for 1h",
    "consumer create T/users billing",
    "submit T/users --key ada --idempotency-key first 'merge ada 1'",
    "submit T/users --key kim --once 'merge kim 2'",
    "group split T/users --at g",
    "group merge T/users --at m",
    "group snapshot T/users",
    "group create T/typed --plugin T/probe@1",
    "group set T/typed --limit fuel_per_command=400000000",
    "call T/typed add name=n amount=3 --idempotency-key first --token-file T.token",
    "call T/typed plan route=r id=later at=2100-01-01T00:00:00Z",
    "group snapshot T/typed",
    "call T/typed add name=n amount=4",
    "group create T/plain --plugin T/kv@1",
    "submit T/plain 'put key value'",
    "group upgrade T/plain T/kv@2",
    "group placement T/plain --pin",
    "group fork T/plain T/copy",
    "group delete T/copy",
    "node label 1 T=yes",
    "backup create T.archive --tenant T --no-encryption",
];

/// Repeatable commands that check the results, each with a substring of its expected output.
const READS: &[(&str, &str)] = &[
    ("submit T/users --key ada --idempotency-key first 'merge ada 1' --output json", "\"repeated\":true"),
    ("query T/users --key ada 'get ada' --output json", "\"reply\":\"1\""),
    ("query T/users --key kim 'get kim' --output json", "\"reply\":\"2\""),
    ("watch T/users --consumer billing --count 2 --for 2min", "kim"),
    ("group list --tenant T", "2 ordered ranges"),
    ("call T/typed add name=n amount=3 --idempotency-key first --token-file T.token", "3"),
    ("call T/typed add name=n amount=0", "7"),
    ("query T/plain 'get key'", "value"),
    ("group history T/plain", "T/kv@2"),
    ("group list --all --tenant T", "T/copy"),
    ("node label 1", "T=yes"),
    ("backup verify T.archive --no-encryption --replay --output json", "matched_digests"),
];

fn run(upgrade: &Upgrade, program: &Path, tenant: &str, line: &str) -> String {
    let line = line.replace(" T", &format!(" {tenant}"));
    let parts = line.split('\'').enumerate();
    let words = parts.flat_map(
        |(index, part)| if index % 2 == 1 { vec![part] } else { part.split_whitespace().collect() },
    );
    let timeout = (!line.starts_with("backup verify")).then_some("--timeout=2min");
    upgrade.run_program(program, &words.chain(timeout).collect::<Vec<_>>())
}

/// Uses the features in a new tenant, with the command line `program`.
pub(super) async fn write(upgrade: &Upgrade, program: &Path, tenant: &str) {
    for line in WRITES {
        run(upgrade, program, tenant, line);
    }
    // Replicas of different releases must compute the same state.
    upgrade.assert_replicas_agree(tenant).await;
    println!(
        "tenant {tenant}: used ranges, consumers, idempotency keys, a typed plugin, tokens, a fork and a backup"
    );
}

/// Checks the results of [`write`].
pub(super) fn check(upgrade: &Upgrade, program: &Path, tenant: &str) {
    for (line, expected) in READS {
        let (output, expected) = (run(upgrade, program, tenant, line), expected.replace('T', tenant));
        assert!(output.contains(&expected), "{tenant}: `{line}` did not print {expected}: {output}");
    }
    println!("tenant {tenant}: all of its data is intact");
}
